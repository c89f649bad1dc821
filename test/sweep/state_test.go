//go:build kafka

package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/kclient"
)

// state is what clients see of a run's topics, groups and ACLs at Kafka. Names lack the run's prefix.
//
//	"t"           the committed records, as "log: OFFSET=VALUE ..."
//	"t settings"  the topic's own settings
//	"t open"      present while a transaction is open
//	"g on t"      a group's offset
type state map[string]string

// with returns a changed copy. An empty value removes a key.
func (s state) with(changes state) state {
	next := maps.Clone(s)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_, value string) bool { return value == "" })
	return next
}

func (r *run) short(name string) string { return strings.ReplaceAll(name, r.name, "") }

func (r *run) owned(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, r.name) })
}

// read takes the state with ordinary requests, past the relay.
func (r *run) read() (s state) {
	r.t.Helper()
	r.await("Kafka can be read", func() error {
		s = state{}
		return errors.Join(r.readTopics(s), r.readGroups(s), r.readACLs(s), r.readQuotas(s), r.readSettings(s, kmsg.ConfigResourceTypeBroker, ""))
	})
	return s.with(nil)
}

func (r *run) topics() ([]string, error) {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(r.ctx, r.kafka) // the admin client would use its cache
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range all.Topics {
		names = append(names, *t.Topic)
	}
	return r.owned(names), nil
}

func (r *run) readTopics(s state) error {
	topics, err := r.topics()
	for _, topic := range topics {
		err = errors.Join(err, r.readLog(s, topic), r.readSettings(s, kmsg.ConfigResourceTypeTopic, topic))
	}
	return err
}

func (r *run) readLog(s state, topic string) error {
	cl, err := kclient.Open(r.bootstrap, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(r.ctx, patience/4)
	defer cancel()
	admin := kadm.NewClient(cl)
	var offsets [3]int64
	for i, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){admin.ListStartOffsets, admin.ListCommittedOffsets, admin.ListEndOffsets} {
		listed, err := list(ctx, topic)
		if err = cmp.Or(err, listed.Error()); err != nil {
			return err
		}
		offsets[i] = listed[topic][0].Offset
	}
	next, stable, end := offsets[0], offsets[1], offsets[2]
	log := "log:"
	for next < stable && ctx.Err() == nil {
		for record := range cl.PollFetches(ctx).RecordsAll() {
			next = record.Offset + 1
			if !record.Attrs.IsControl() {
				log += fmt.Sprintf(" %d=%s", record.Offset, record.Value)
			}
		}
	}
	s[r.short(topic)] = log
	if stable < end {
		s[r.short(topic)+" open"] = "yes"
	}
	return ctx.Err()
}

func (r *run) readSettings(s state, kind kmsg.ConfigResourceType, name string) error {
	request := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	response, err := request.RequestWith(r.ctx, r.kafka)
	if err != nil {
		return err
	}
	var own []string
	for _, c := range response.Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig || strings.HasPrefix(c.Name, "transaction.") {
			own = append(own, c.Name+"="+*c.Value)
		}
	}
	slices.Sort(own)
	s[cmp.Or(r.short(name), "broker")+" settings"] = strings.Join(own, " ")
	return nil
}

func (r *run) groups() []string {
	return []string{r.name + "g", r.name + "other", copyPrefix + r.name + "g"}
}

func (r *run) readGroups(s state) error {
	fetched := r.admin.FetchManyOffsets(r.ctx, r.groups()...)
	for group, result := range fetched {
		result.Fetched.Each(func(o kadm.OffsetResponse) { s[r.short(group+" on "+o.Topic)] = fmt.Sprint(o.At) })
	}
	return fetched.Error()
}

func (r *run) readACLs(s state) error {
	results, err := r.admin.DescribeACLs(r.ctx, r.acls().Allow().AllowHosts().Deny().DenyHosts().Operations())
	for _, result := range results {
		err = cmp.Or(err, result.Err)
		for _, a := range result.Described {
			s[fmt.Sprint("acl ", a.Permission, " ", a.Principal, " ", a.Operation)] = "yes"
		}
	}
	return err
}

func (r *run) readQuotas(s state) error {
	quotas, err := r.admin.DescribeClientQuotas(r.ctx, true, []kadm.DescribeClientQuotaComponent{{Type: "user", MatchName: &r.name}})
	for _, q := range quotas {
		for _, v := range q.Values {
			s["quota "+v.Key] = fmt.Sprint(v.Value)
		}
	}
	return err
}

func (r *run) acls() *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(r.topic).ResourcePatternType(kadm.ACLPatternLiteral)
}
