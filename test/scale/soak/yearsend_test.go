//go:build kafka && soak

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/scenarios/judge"
)

const mistake = "deleted-by-mistake"

// view is what applications see of a cluster's topics, by topic and by group.
type view struct {
	logs     map[string][]judge.Log
	settings map[string]map[string]string
	offsets  map[string]map[string]int64
	acls     []string
}

// viewOf reads the topics and groups with a prefix, and leaves that out of their names.
func (y *year) viewOf(address, prefix string, includes func(topic string) bool) (v view) {
	await.NoErrorEvery(y.t, time.Second, process.Timeout, "reading "+address, func() error {
		client, err := kclient.Open(address)
		if err != nil {
			return err
		}
		defer client.Close()
		v = view{map[string][]judge.Log{}, map[string]map[string]string{}, map[string]map[string]int64{}, nil}
		c := judge.Client{Client: client, Replicated: true}
		return errors.Join(v.readTopics(y.t.Context(), c, prefix, includes),
			v.readGroups(y.t.Context(), c.Admin(), prefix), v.readACLs(y.t.Context(), c.Admin()))
	})
	return v
}

func (v view) readTopics(ctx context.Context, c judge.Client, prefix string, includes func(string) bool) error {
	topics, err := c.Admin().ListTopics(ctx)
	if err != nil {
		return err
	}
	for _, t := range topics {
		name, has := strings.CutPrefix(t.Topic, prefix)
		if !has || strings.HasPrefix(name, "__") || !includes(name) {
			continue
		}
		for n := range int32(len(t.Partitions)) {
			log, err := c.Read(ctx, t.Topic, n, 0)
			if err != nil {
				return err
			}
			v.logs[name] = append(v.logs[name], log)
		}
		v.settings[name], err = c.Settings(ctx, t.Topic)
		if err != nil {
			return err
		}
	}
	return nil
}

func (v view) readGroups(ctx context.Context, admin *kadm.Client, prefix string) error {
	groups, err := admin.ListGroups(ctx)
	for _, group := range groups.Groups() {
		name, has := strings.CutPrefix(group, prefix)
		offsets, errFetch := admin.FetchOffsets(ctx, group)
		err = errors.Join(err, errFetch)
		offsets.Each(func(o kadm.OffsetResponse) {
			topic := strings.TrimPrefix(o.Topic, prefix)
			if !has || v.logs[topic] == nil {
				return
			}
			if v.offsets[name] == nil {
				v.offsets[name] = map[string]int64{}
			}
			v.offsets[name][fmt.Sprint(topic, "-", o.Partition)] = o.At
		})
	}
	return err
}

func (v *view) readACLs(ctx context.Context, admin *kadm.Client) error {
	all := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny)
	results, err := admin.DescribeACLs(ctx, all.Allow().AllowHosts().Deny().DenyHosts())
	for _, result := range results {
		err = errors.Join(err, result.Err)
		for _, acl := range result.Described {
			v.acls = append(v.acls, fmt.Sprint(acl))
		}
	}
	slices.Sort(v.acls)
	return err
}

// stopRetention keeps Kafka's records from expiring while the clusters are compared.
func (y *year) stopRetention() {
	unlimited := []kadm.AlterConfig{
		{Name: "retention.ms", Value: kadm.StringPtr("-1")}, {Name: "retention.bytes", Value: kadm.StringPtr("-1")},
	}
	altered, err := y.admin.AlterTopicConfigs(y.t.Context(), unlimited, events, copies, payments, clicks)
	must.NoError(y.t, err)
	for _, topic := range altered {
		must.NoError(y.t, topic.Err)
	}
}

// visible returns the records from an offset on. Of a compacted log, only each key's last value counts.
func visible(log judge.Log, from int64, compacted bool) map[string]string {
	records := map[string]string{}
	for _, r := range log.Records {
		switch {
		case r.Offset < from:
		case !compacted:
			records[fmt.Sprint(r.Offset)] = fmt.Sprintf("%s=%s", r.Key, r.Value)
		case r.Value == nil:
			delete(records, string(r.Key))
		default:
			records[string(r.Key)] = fmt.Sprintf("%s at %d", r.Value, r.Offset)
		}
	}
	return records
}

// requireEqual allows older records only in the input of transactions, whose deletion the standby defers.
func (y *year) requireEqual(got, want view) {
	topics, wanted := slices.Sorted(maps.Keys(got.logs)), slices.Sorted(maps.Keys(want.logs))
	if !slices.Equal(topics, wanted) {
		y.t.Fatalf("the standby has the topics %q, want %q", topics, wanted)
	}
	compared := 0
	for topic, logs := range want.logs {
		if len(got.logs[topic]) != len(logs) {
			y.t.Fatalf("%s has %d partitions, want %d", topic, len(got.logs[topic]), len(logs))
		}
		compacted := want.settings[topic]["cleanup.policy"] == "compact"
		for n, wanted := range logs {
			log, from := got.logs[topic][n], int64(0)
			if topic == events {
				from = wanted.Start
			}
			records := visible(wanted, from, compacted)
			compared += len(records)
			if has := visible(log, from, compacted); !maps.Equal(has, records) {
				y.t.Errorf("%s-%d has %d records from offset %d on, which differ from the %d wanted",
					topic, n, len(has), from, len(records))
			}
		}
	}
	if !reflect.DeepEqual(got.offsets, want.offsets) {
		y.t.Errorf("the groups have the offsets\n%v, want\n%v", got.offsets, want.offsets)
	}
	if compared == 0 || len(want.offsets) == 0 {
		y.t.Error("there are no records or no groups to compare")
	}
	y.t.Logf("compared %d topics, %d records and %d groups", len(want.logs), compared, len(want.offsets))
}

func (y *year) requireEqualToKafka() {
	isOriginal := func(topic string) bool { return !strings.HasPrefix(topic, "old.") }
	got, want := y.viewOf(y.standby.Addr, "", isOriginal), y.viewOf(y.kafka.AdminBootstrap(), "", isOriginal)
	y.requireEqual(got, want)
	if !reflect.DeepEqual(got.settings, want.settings) {
		y.t.Errorf("the topics have the settings\n%v, want\n%v", got.settings, want.settings)
	}
	if !slices.Equal(got.acls, want.acls) || len(want.acls) == 0 {
		y.t.Errorf("the ACLs are\n%q, want\n%q", got.acls, want.acls)
	}
}

func isMistake(topic string) bool { return topic == mistake }

// deletion returns the history's entry for the topic that was deleted by mistake, and how far back the history reaches.
func (y *year) deletion() (change status.DestructiveChange, h status.History) {
	must.NoError(y.t, json.Unmarshal(y.mustGet(y.t.Context(), "/api/v1/mirrors/"+mirror+"/restores"), &h))
	if i := slices.IndexFunc(h.Changes, func(c status.DestructiveChange) bool { return isMistake(c.Topic) }); i >= 0 {
		change = h.Changes[i]
	}
	return change, h
}

// deleteBeforeTheHistory deletes a mirrored topic, and returns its last state once the history no longer has that.
func (y *year) deleteBeforeTheHistory() view {
	must.NoError(y.t, y.addApplication(y.t.Context(), mistake))
	before := y.viewOf(y.kafka.AdminBootstrap(), "", isMistake)
	await.NoErrorEvery(y.t, time.Second, process.Timeout, "the topic is mirrored with its groups", func() error {
		if here := y.viewOf(y.standby.Addr, "", isMistake); !reflect.DeepEqual(here.offsets, before.offsets) {
			return fmt.Errorf("its offsets are %v", here.offsets)
		}
		return y.run("mirror", "wait", mirror)
	})
	must.NoError(y.t, y.removeApplication(y.t.Context(), mistake))
	await.NoErrorEvery(y.t, time.Second, process.Timeout, "the deletion leaves the history", func() error {
		if change, h := y.deletion(); change.Before == 0 || change.Before >= h.From {
			return fmt.Errorf("it is listed as %+v, and the history begins at %d", change, h.From)
		}
		return nil
	})
	return before
}

func (y *year) requireRestorable(before view) {
	change, _ := y.deletion()
	if change.Command == "" {
		y.t.Fatalf("the history no longer lists %s", mistake)
	}
	y.standby.Run(strings.Fields(change.Command)[1:]...)
	y.requireEqual(y.viewOf(y.standby.Addr, "old.", isMistake), before)
}
