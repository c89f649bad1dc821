package groupsync

import (
	"context"
	"errors"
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
