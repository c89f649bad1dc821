package backlog

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

const recordBytes = 1000

// flow is a partition whose copy advances by copied offsets a second from a time on, while its log grows by written.
type flow struct {
	topic                    string
	backlog, copied, written types.Offset
	from, unverified         types.Offset
	hasGaps, hasTransactions bool
}

func read(seconds types.Offset, flows ...flow) *Reading {
	var m Meter
	for second := range seconds + 1 {
		var positions []Position
		var sizes []Size
		for _, f := range flows {
			name, end := types.TopicPartition{Topic: f.topic}, f.backlog+f.written*second
			p := Position{TopicPartition: name, Copied: min(f.copied*max(0, second-f.from), end)}
			if f.hasGaps {
				p.Gaps = int64(second)
			}
			advance := p.Copied - m.latest.parts[name].position
			positions = append(positions, p)
			sizes = append(sizes, Size{TopicPartition: name, Left: int64(end-p.Copied) * recordBytes, End: end,
				Advance: int64(advance) * recordBytes, Unverified: int64(f.unverified) * recordBytes, HasTransactions: f.hasTransactions})
		}
		m.record(types.Millis(second+1)*1000, positions, positions, sizes)
	}
	return m.Read(types.Millis(seconds+1) * 1000)
}

func TestOnlyACopyThatLosesGroundIsOutrun(t *testing.T) {
	r := read(45,
		flow{topic: "outrun", backlog: 3600, copied: 18, written: 30},
		flow{topic: "transactions", backlog: 3600, copied: 18, written: 30, hasTransactions: true},
		flow{topic: "gaining", backlog: 3600, copied: 40, written: 30},
		flow{topic: "caught up", backlog: 30, copied: 30, written: 30},
		flow{topic: "waiting", backlog: 3600, written: 30},
		flow{topic: "gaps", backlog: 3600, copied: 6, written: 30, hasGaps: true},
	)
	if !slices.Equal(r.Outrun, []string{"outrun", "transactions"}) || !slices.Equal(r.Marked, []string{"transactions"}) {
		t.Errorf("outrun: %q, of which %q are marked", r.Outrun, r.Marked)
	}
	if r.LeftMs != status.UnknownMs {
		t.Errorf("it ends in %d ms", r.LeftMs)
	}
}

func TestBandwidthIsNoRemedyForSmallTransactions(t *testing.T) {
	for f, want := range map[flow]bool{
		{backlog: 3600, copied: 5, written: 10}:                              true,
		{backlog: 3600, copied: 5, written: 10, hasTransactions: true}:       false,
		{backlog: 90_000, copied: 500, written: 1000, hasTransactions: true}: true,
	} {
		if r := read(45, f); len(r.Outrun) != 1 || r.NeedsBandwidth != want {
			t.Errorf("%+v: got %+v", f, r)
		}
	}
}

func TestTheTimeLeft(t *testing.T) {
	for name, c := range map[string]struct {
		flows []flow
		want  types.Millis
	}{
		"new writes count": {[]flow{{topic: "a", backlog: 1000, copied: 30, written: 20}}, 90_000},
		"the slowest partition decides": {
			[]flow{{topic: "a", backlog: 20_000, copied: 1000}, {topic: "b", backlog: 1000, copied: 10}}, 90_000,
		},
		"partitions that wait for their turn count": {
			[]flow{{topic: "a", backlog: 200, copied: 10}, {topic: "b", backlog: 800}}, 90_000,
		},
		"the time before the copy does not count": {[]flow{{topic: "a", backlog: 950, copied: 10, from: 5}}, 90_000},
		"a partition that follows does not count": {
			[]flow{{topic: "a", backlog: 1000, copied: 10}, {topic: "b", backlog: 500, copied: 500, written: 500}}, 90_000,
		},
		"what is in flight or has to be read back counts": {[]flow{{topic: "a", backlog: 100, copied: 10, unverified: 900}}, 90_000},
		"small transactions are read back at once": {
			[]flow{{topic: "a", backlog: 1000, copied: 10, unverified: 100, hasTransactions: true}}, 90_000,
		},
		"nothing is left":   {[]flow{{topic: "a", backlog: 10, copied: 10}}, 0},
		"nothing is copied": {[]flow{{topic: "a", backlog: 1000}}, status.UnknownMs},
	} {
		if r := read(10, c.flows...); r.LeftMs != c.want {
			t.Errorf("%s: got %+v, want %d ms", name, r, c.want)
		}
	}
}

func TestAnIncompleteOrOldMeasurementIsNotShown(t *testing.T) {
	var m Meter
	both := []Position{{TopicPartition: types.TopicPartition{Topic: "a"}}, {TopicPartition: types.TopicPartition{Topic: "b"}}}
	m.record(1000, both, both, []Size{{TopicPartition: both[0].TopicPartition, Left: 5}})
	if r := m.Read(1000); r != nil {
		t.Errorf("without one leader: %+v", r)
	}
	m.record(2000, both, both, []Size{{TopicPartition: both[1].TopicPartition, Left: 7}})
	if r := m.Read(2000); r == nil || r.Bytes != 12 {
		t.Errorf("with both: %+v", r)
	}
	if r := m.Read(2001 + staleMs); r != nil {
		t.Errorf("later: %+v", r)
	}
}
