package groupsync

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// shareGroupSource has the share group "g".
type shareGroupSource struct {
	host.Source
	shareSource
	at source.GroupOffsets
}

func (s shareGroupSource) ShareOffsets(context.Context, []string, string) map[string]source.GroupOffsets {
	return map[string]source.GroupOffsets{"g": s.at}
}

func TestAStartOffsetThatCannotBeReadIsKept(t *testing.T) {
	readable, mirrored, other := types.TopicPartition{Topic: "t"}, types.TopicPartition{Topic: "t", Partition: 1}, types.TopicPartition{Topic: "other"}
	outage := errors.New("outage")
	for name, c := range map[string]struct {
		offline, unstarted []types.TopicPartition
		unlisted           error
		kept, fails        bool
	}{
		"an offline partition":                {offline: []types.TopicPartition{mirrored}, kept: true, fails: true},
		"one of a topic that is not mirrored": {offline: []types.TopicPartition{other}},
		"none, while a broker is silent":      {unstarted: []types.TopicPartition{mirrored}, unlisted: outage, kept: true, fails: true},
		"none, from a healthy source":         {unstarted: []types.TopicPartition{mirrored}},
	} {
		at := source.GroupOffsets{Offsets: groupOffsets{readable: {Offset: 9}}, Unreadable: map[types.TopicPartition]error{}, Unstarted: c.unstarted}
		for _, tp := range c.offline {
			at.Unreadable[tp] = outage
		}
		n := mirrortest.NewNode(t, 2)
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
		env := mirrortest.NewEnv(t, host.Options{Node: n})
		link := mirrortest.NewLink(t, env, "m", nil)
		link.Client = shareGroupSource{Source: link.Client, at: at}
		r := &groupRound{Syncer: New(link, peer.NewRouter(env)), unlisted: c.unlisted}
		r.note("g", func(s *syncedGroup) { s.source = groupOffsets{readable: {Offset: 1}, mirrored: {Offset: 5}} })

		got := r.fetchStartOffsets(t.Context(), []string{"g"})["g"]
		if got.Err != nil || got.Offsets[readable].Offset != 9 || (got.Offsets[mirrored].Offset == 5) != c.kept || (len(r.faults) > 0) != c.fails {
			t.Errorf("%s: %+v, with the faults %v", name, got, r.faults)
		}
	}
}

// boundedSource has a share group whose settings were stored before the brokers' bounds were narrowed.
type boundedSource struct {
	host.Source
	shareSource
}

func (boundedSource) Metadata(context.Context, []string) (*source.Metadata, error) {
	return &source.Metadata{Brokers: []source.Broker{{ID: 1}, {ID: 2}}}, nil
}

func (boundedSource) GroupConfigs(context.Context, []string) (map[string]source.TopicConfigs, error) {
	return map[string]source.TopicConfigs{"g": {Set: map[string]string{
		"share.delivery.count.limit": "20", "share.record.lock.duration.ms": "2000",
		"share.partition.max.record.locks": "500", "share.isolation.level": "read_committed",
	}}}, nil
}

func (boundedSource) BrokerValues(_ context.Context, broker types.BrokerID, keys []string) (map[string]string, error) {
	if broker == 1 {
		return nil, source.ErrUnreachable
	}
	values := map[string]string{
		"group.share.max.delivery.count.limit": "10", "group.share.min.record.lock.duration.ms": "15000",
		"group.share.min.partition.max.record.locks": "100", "group.share.max.partition.max.record.locks": "4000",
	}
	maps.DeleteFunc(values, func(key, _ string) bool { return !slices.Contains(keys, key) })
	return values, nil
}

func TestShareSettingsAreCopiedAsTheSourceAppliesThem(t *testing.T) {
	env := mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)})
	link := mirrortest.NewLink(t, env, "m", nil)
	link.Client = boundedSource{Source: link.Client}
	r := &groupRound{Syncer: New(link, peer.NewRouter(env)), share: []string{"g"}}
	if err := r.readShareSettings(t.Context(), []string{"g"}); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"share.delivery.count.limit": "10", "share.record.lock.duration.ms": "15000",
		"share.partition.max.record.locks": "500", "share.isolation.level": "read_committed",
	}
	if got := r.shareSettingsOf("g").configs; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
