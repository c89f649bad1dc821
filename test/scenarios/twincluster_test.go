//go:build kafka

package scenarios

import (
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/test/scenarios/twin"
)

var clusterWork = []choice{
	{"change an ACL", 3, (*generator).toggleOnBoth},
	{"maintain replicas", 1, (*generator).maintainReplicas},
	{"change a quota", 4, (*generator).quotaOnBoth},
	{"change a broker default", 5, (*generator).alterBrokers},
	{"add and remove a user", 2, (*generator).temporaryUser},
}

func (g *generator) toggleOnBoth() bool {
	acl := g.rules()[0]
	if len(g.acls) > 0 && g.percent(40) {
		acl = oneOf(g, g.acls...)
	}
	if slices.Contains(g.acls, acl) {
		g.acls = slices.DeleteFunc(g.acls, func(other rule) bool { return other == acl })
		g.add(func(r *run) {
			r.change(func(s *site) error {
				_, err := s.client.Admin().DeleteACLs(r.ctx, r.aclOf(acl))
				return err
			})
		}, "remove the ACL: %v", acl)
		return true
	}
	g.acls = append(g.acls, acl)
	g.add(func(r *run) {
		for _, s := range r.bothSites() {
			r.createACLs(s, r.aclOf(acl))
		}
	}, "add the ACL: %v", acl)
	return true
}

// maintainReplicas sends the requests of a rebalancing tool that finds nothing to move.
func (g *generator) maintainReplicas() bool {
	if g.losesNode {
		g.avoid(twin.NoReassignment)
		return false
	}
	name := g.anyTopic()
	g.add(func(r *run) {
		topic := r.name(name)
		partition := kadm.TopicsSet{topic: {0: {}}}
		r.change(func(s *site) error {
			replicas, err := s.client.Replicas(r.ctx, topic, 0)
			if err != nil {
				return err
			}
			results, err := s.client.Admin().AlterPartitionAssignments(r.ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
			return errors.Join(err, results.Error())
		})
		r.change(func(s *site) error {
			results, err := s.client.Admin().ElectLeaders(r.ctx, kadm.ElectPreferredReplica, partition)
			if result := results[topic][0].Err; !errors.Is(result, kerr.ElectionNotNeeded) {
				return errors.Join(err, result)
			}
			return err
		})
		r.both(func(s *site) error { return r.keepLogDirs(s, partition) })
	}, "reassign %s-0 to its replicas and their directories, and elect its preferred leader", name)
	return true
}

func (r *run) keepLogDirs(s *site, partitions kadm.TopicsSet) error {
	described, err := s.client.Admin().DescribeAllLogDirs(r.ctx, partitions)
	errs := []error{err}
	described.Each(func(dir kadm.DescribedLogDir) {
		if len(dir.Topics) == 0 {
			return
		}
		results, err := s.client.Admin().AlterBrokerReplicaLogDirs(r.ctx, dir.Broker, kadm.AlterReplicaLogDirsReq{dir.Dir: partitions})
		errs = append(errs, err)
		results.Each(func(result kadm.AlterReplicaLogDirsResponse) { errs = append(errs, result.Err) })
	})
	return errors.Join(errs...)
}

// quotaOnBoth needs Kafka to itself, because every standby mirrors all quotas.
func (g *generator) quotaOnBoth() bool {
	if !g.exclusive {
		return false
	}
	key, value := oneOf(g, "producer_byte_rate", "consumer_byte_rate"), float64(oneOf(g, 0, 1e6, 5e6))
	g.add(func(r *run) {
		for _, s := range r.bothSites() {
			r.setQuota(s, appUser, key, value)
		}
	}, "set the application's %s to %.0f", key, value)
	return true
}

const changedBrokerSetting = "message.max.bytes"

// alterBrokers changes a default for each broker, or for the whole cluster in place of the brokers' own values.
func (g *generator) alterBrokers() bool {
	if !g.exclusive {
		return false
	}
	value, eachBroker := oneOf(g, "1000000", "4000000", "8000000"), g.percent(30)
	g.changesDefaults = true
	g.add(func(r *run) {
		r.change(func(s *site) error { return r.setBrokerDefault(s, &value, eachBroker) })
		if !eachBroker {
			r.change(func(s *site) error { return r.setBrokerDefault(s, nil, true) })
		}
	}, "set %s=%s; for each broker=%t", changedBrokerSetting, value, eachBroker)
	return true
}

func (r *run) setBrokerDefault(s *site, value *string, eachBroker bool) error {
	var ids []int32
	if eachBroker {
		brokers, err := s.client.Admin().ListBrokers(r.ctx)
		if err != nil {
			return err
		}
		ids = brokers.NodeIDs()
	}
	return alterResult(s.client.Admin().AlterBrokerConfigs(r.ctx, setOrRemove(changedBrokerSetting, value), ids...))
}

// leaveBrokers leaves the settings of the shared Kafka clusters to the next scenario as they were.
func (r *run) leaveBrokers() {
	if !r.exclusive {
		return
	}
	for _, s := range r.kafkaSites {
		r.must(r.setBrokerDefault(s, nil, false), r.setBrokerDefault(s, nil, true))
	}
}

// temporaryUser removes the user again, because no cluster discloses a password to the other.
func (g *generator) temporaryUser() bool {
	if !g.exclusive {
		return false
	}
	g.add(func(r *run) {
		user := r.name("visitor")
		alter := func(remove []kadm.DeleteSCRAM, add []kadm.UpsertSCRAM) {
			r.change(func(s *site) error {
				results, err := s.client.Admin().AlterUserSCRAMs(r.ctx, remove, slices.Clone(add)) // it fills in the salt
				return errors.Join(err, results.Error())
			})
		}
		alter(nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
		alter([]kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)
	}, "add a SCRAM user, and remove it")
	return true
}

// changeAccessAtKafka changes what may have been set on Tidemark during the stay, and expects the standby to follow.
func (g *generator) changeAccessAtKafka() {
	acls := slices.Clone(g.acls)
	g.add(func(r *run) {
		for _, s := range r.bothSites() {
			for _, acl := range acls {
				_, err := s.client.Admin().DeleteACLs(r.ctx, r.aclOf(acl))
				r.must(err)
			}
			if r.exclusive {
				r.setQuota(s, appUser, "producer_byte_rate", 7e6)
			}
		}
		r.awaitCleanCheck()
		for _, acl := range acls {
			r.awaitACLs(r.tidemark, r.aclOf(acl), 0)
		}
		r.poll("the standby has Kafka's quotas", func() error {
			got, err := r.tidemark.client.Quotas(r.ctx, r.name(appUser))
			want, failed := r.target.client.Quotas(r.ctx, r.name(appUser))
			return errors.Join(err, failed, errorUnless(maps.Equal(got, want), "it has %v, and Kafka %v", got, want))
		})
	}, "Kafka revokes the ACLs and changes a quota")
}
