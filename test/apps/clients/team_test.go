//go:build kafka

package clients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

const teamPrefix = "team-"

var teamGroups = []string{"team-readers", "team-retired", "team-new"}

// team works beside the applications. It does everything at the primary, and at a Kafka that never fails.
type team struct {
	t       *testing.T
	twin    string
	allowed *twin.Allowed
	lastID  twin.ID
}

// change is one request of the team.
type change func(ctx context.Context, cl *kgo.Client, adm *kadm.Client) error

// apply returns the first failure, so any goroutine can call it.
func (m *team) apply(primary string, changes ...change) error {
	for _, bootstrap := range []string{m.twin, primary} {
		cl, err := kclient.Open(bootstrap, kclient.Partitioned(), kgo.MetadataMinAge(100*time.Millisecond))
		if err != nil {
			return err
		}
		defer cl.Close()
		for i, c := range changes {
			if err := c(m.t.Context(), cl, kadm.NewClient(cl)); err != nil {
				return fmt.Errorf("change %d at %s: %w", i, bootstrap, err)
			}
		}
	}
	return nil
}

// prepare creates what later changes need.
func (m *team) prepare(primary string) {
	var changes []change
	for _, name := range []string{"team-grown", "team-kept", "team-deleted", "team-trimmed"} {
		changes = append(changes, createTopic(name), m.write(name, 0, 0))
	}
	must.NoError(m.t, m.apply(primary, append(changes,
		commitOffset("team-readers", "team-kept", 10), commitOffset("team-retired", "team-kept", 20),
		grant("User:intern"), setQuota("intern", 1e6), addUser("intern"), addUser("leaver"))...))
}

// duringStay removes a user.
func (m *team) duringStay(primary string) { must.NoError(m.t, m.apply(primary, removeUser("leaver"))) }

// duringCopy changes one thing of each kind that a return must follow.
func (m *team) duringCopy(primary string) error {
	return m.apply(primary,
		createTopic("team-created"), m.write("team-created", 0, 0), commitOffset("team-new", "team-created", 30),
		func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
			grown, err := adm.CreatePartitions(ctx, 1, "team-grown")
			return errors.Join(err, grown.Error())
		},
		m.write("team-grown", 1, 0),
		func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
			altered, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("2592000000")}}, "team-kept")
			for _, a := range altered {
				err = errors.Join(err, a.Err)
			}
			return err
		},
		commitOffset("team-readers", "team-kept", 60),
		func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
			_, groupErr := adm.DeleteGroup(ctx, "team-retired")
			_, topicErr := adm.DeleteTopic(ctx, "team-deleted")
			return errors.Join(groupErr, topicErr)
		},
		grant("User:hire"), revoke("User:intern"), setQuota("intern", 2e6), setQuota("hire", 3e6), removeUser("intern"),
		func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
			trimmed, err := adm.DeleteRecords(ctx, kadm.Offsets{"team-trimmed": {0: {Topic: "team-trimmed", At: 40}}})
			return errors.Join(err, trimmed.Error())
		})
}

func createTopic(name string) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		_, err := adm.CreateTopic(ctx, 1, -1, nil, name)
		return err
	}
}

// write adds 100 records to a partition that ends at an offset.
func (m *team) write(topic string, partition int32, end int64) change {
	var written []twin.Written
	for n := range int64(100) {
		m.lastID++
		w := twin.Written{Place: twin.Place{Topic: topic, Partition: partition}, Time: time.Now(),
			Record: twin.Record{ID: m.lastID, Offset: end + n, Value: fmt.Sprint(topic, n)}}
		m.allowed.Wrote(w)
		written = append(written, w)
	}
	return func(ctx context.Context, cl *kgo.Client, _ *kadm.Client) error {
		var records []*kgo.Record
		for _, w := range written {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(w.Value),
				Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(w.ID.Header())}}})
		}
		return retry(ctx, func() error { // until the client knows a new partition
			cl.PurgeTopicsFromProducing(topic)
			return cl.ProduceSync(ctx, records...).FirstErr()
		})
	}
}

func commitOffset(group, topic string, offset int64) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		return retry(ctx, func() error {
			return adm.CommitAllOffsets(ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}})
		})
	}
}

func writeGrant(principal string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow(principal).AllowHosts("*").Topics("team-kept").Operations(kadm.OpWrite).
		ResourcePatternType(kadm.ACLPatternLiteral)
}

func grant(principal string) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		created, err := adm.CreateACLs(ctx, writeGrant(principal))
		for _, c := range created {
			err = errors.Join(err, c.Err)
		}
		return err
	}
}

func revoke(principal string) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		deleted, err := adm.DeleteACLs(ctx, writeGrant(principal))
		if err == nil && len(deleted[0].Deleted) != 1 {
			return fmt.Errorf("the deletion's result is %+v", deleted[0])
		}
		return err
	}
}

func setQuota(user string, bytesPerSecond float64) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		altered, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: bytesPerSecond}},
		}})
		for _, a := range altered {
			err = errors.Join(err, a.Err)
		}
		return err
	}
}

func addUser(name string) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		added, err := adm.AlterUserSCRAMs(ctx, nil,
			[]kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: name + "-secret"}})
		return errors.Join(err, added.Error())
	}
}

func removeUser(name string) change {
	return func(ctx context.Context, _ *kgo.Client, adm *kadm.Client) error {
		removed, err := adm.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: name, Mechanism: kadm.ScramSha512}}, nil)
		return errors.Join(err, removed.Error())
	}
}

// judge compares the primary with the twin, which does not get the applications' records.
func (m *team) judge(primary string) {
	m.t.Helper()
	err := retry(m.t.Context(), func() error {
		got, gotErr := m.view(primary)
		want, wantErr := m.view(m.twin)
		err := errors.Join(gotErr, wantErr)
		if err != nil {
			return err
		}
		for _, d := range m.allowed.Compare(got, want) {
			err = errors.Join(err, errors.New(d.String()))
		}
		return err
	})
	if err != nil {
		m.t.Errorf("the primary differs from its twin:\n%v", err)
	}
}

func (m *team) view(bootstrap string) (twin.View, error) {
	cl, err := kclient.Open(bootstrap)
	if err != nil {
		return twin.View{}, err
	}
	defer cl.Close()
	ctx, c := m.t.Context(), judge.Client{Client: cl, Replicated: true}
	isTeams := func(name string) bool { return strings.HasPrefix(name, teamPrefix) }
	v, err := twin.Read(ctx, c, twin.Scope{Topic: isTeams, Groups: teamGroups})
	if err != nil {
		return v, err
	}
	for _, name := range []string{bulkStream.topic, updateStream.topic, wordStream.topic, talliesTopic} {
		settings, readErr := twin.ReadSettings(ctx, c, name)
		v.Topics[name], err = twin.Topic{Settings: settings}, errors.Join(err, readErr)
	}
	for _, name := range []string{"intern", "hire"} {
		quotas, quotaErr := c.Quotas(ctx, name)
		acls, aclErr := c.Admin().DescribeACLs(ctx, writeGrant("User:"+name))
		if err = errors.Join(err, quotaErr, aclErr); err != nil {
			return v, err
		}
		v.Facts["quotas of "+name], v.Facts["grants of "+name] = fmt.Sprint(quotas), fmt.Sprint(len(acls[0].Described), acls[0].Err)
	}
	users, err := c.Admin().DescribeUserSCRAMs(ctx)
	v.Facts["users"] = fmt.Sprint(slices.Sorted(maps.Keys(users)))
	return v, err
}
