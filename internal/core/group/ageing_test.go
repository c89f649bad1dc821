package group

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestMirroredOffsetsExpireOnlyOnceTheSourceHasDroppedThem(t *testing.T) {
	const now, retention = 1_000_000, 1000
	for name, c := range map[string]struct {
		ageing                  Ageing
		keepsOffset, keepsShare bool
	}{
		"the source may have it":   {Ageing{Mirrored: true}, true, true},
		"dropped before an outage": {Ageing{Mirrored: true, AbsentAt: retention - 1}, true, true},
		"dropped":                  {Ageing{Mirrored: true, AbsentAt: now}, false, false},
		"promoted recently":        {Ageing{PromotedAt: now - retention + 1}, true, true},
		"promoted long ago":        {Ageing{PromotedAt: now - retention}, false, true},
	} {
		for metadata, want := range map[string]bool{"": c.keepsOffset, ShareStart: c.keepsShare} {
			r := newShareRig(t)
			r.table.cfg.OffsetsRetention = retention
			r.table.cfg.Ageing = func(string, types.TopicPartition) Ageing { return c.ageing }
			r.mirror(0, 10, metadata)
			r.now = now
			r.step(SweepOffsets{})
			r.reload()
			if kept := r.table.Groups() == 1; kept != want {
				t.Errorf("%s, metadata %q: kept is %t", name, metadata, kept)
			}
		}
	}
}

func TestAReusedNameDoesNotInheritMirroredOffsets(t *testing.T) {
	r := newShareRig(t)
	r.table.cfg.Ageing = func(string, types.TopicPartition) Ageing { return Ageing{Mirrored: true} }
	r.mirror(0, 10, "")
	r.mirror(1, 10, "")
	r.mirror(1, 11, ShareStart)
	r.reload()
	r.expect(r.table.StartOffsets("g"),
		[]StartOffset{{TopicPartition: types.TopicPartition{Topic: "jobs", Partition: 1}, Offset: 11}})
}

func TestTheLogEndIsStoredWhileAnOffsetWaits(t *testing.T) {
	for _, metadata := range []string{"", ShareStart} {
		r := newShareRig(t)
		for _, c := range []struct {
			end, want types.Offset
			mirrored  bool
		}{{5, 5, true}, {9, 9, true}, {7, 9, true}, {types.NoOffset, 9, true}, {15, 9, false}, {30, 20, true}} {
			waiting := MirrorOffset{Topic: "jobs", Offset: 20, Metadata: metadata, LogEnd: c.end, Mirrored: c.mirrored}
			r.step(MirrorOffsets{Request: 1, Group: "g", Offsets: []MirrorOffset{waiting}})
			r.reload()
			r.expect(r.table.Offset("g", jobs0).Offset, c.want)
			r.expect(len(r.table.Awaiting()) == 1, c.want < 20)
		}
	}
}
