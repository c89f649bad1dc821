package txnhistory

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// The model is a pipeline of three producers that never pause. The first writes partitions
// 0 and 1. The others each consume one of those, write 2 and 3, and commit their offset in the
// transaction. Samples are the only evidence, as after a restart or under a throttle.

const offsetsLog = 4 // the model's index of the offsets partition

type modelTxn struct {
	producer int
	epoch    int16
	commit   bool
	consumed types.Offset
	writes   []int // partitions still to write
	unmarked []int
	decided  bool
	first    map[int]types.Offset
	last     map[int]types.Offset
	marker   map[int]types.Offset
}

type model struct {
	rng             *rand.Rand
	now             types.Millis
	kip890, listing bool
	logs            [offsetsLog + 1][]*modelTxn
	txns            []*modelTxn
	current         [3]*modelTxn
	history         History
}

func partition(p int) types.TopicPartition {
	if p == offsetsLog {
		return OffsetsPartition(0)
	}
	return types.TopicPartition{Topic: "t", Partition: int32(p)}
}

func (m *model) end(p int) types.Offset { return types.Offset(len(m.logs[p])) }

func (m *model) begin(producer int) *modelTxn {
	t := &modelTxn{producer: producer, commit: m.rng.IntN(8) > 0, first: map[int]types.Offset{}, last: map[int]types.Offset{}, marker: map[int]types.Offset{}}
	if m.kip890 {
		t.epoch = int16(len(m.txns))
	}
	for range 1 + m.rng.IntN(8) {
		t.writes = append(t.writes, 2*min(producer, 1)+m.rng.IntN(2))
	}
	if in := producer - 1; in >= 0 {
		t.writes, t.consumed = append(t.writes, offsetsLog), m.end(in)
		if up := m.current[0]; up != nil && slices.Contains(up.unmarked, in) {
			t.consumed = up.first[in]
		}
		t.consumed = max(t.consumed-types.Offset(m.rng.IntN(3)), 0)
	}
	m.txns = append(m.txns, t)
	return t
}

// pass advances time by up to n producer steps.
func (m *model) pass(n int) types.Millis {
	for range m.rng.IntN(n + 1) {
		who := m.rng.IntN(len(m.current))
		switch t := m.current[who]; {
		case t == nil || len(t.writes)+len(t.unmarked) == 0:
			m.current[who] = m.begin(who)
		case len(t.writes) > 0:
			p := t.writes[0]
			if !slices.Contains(t.unmarked, p) {
				t.unmarked, t.first[p] = append(t.unmarked, p), m.end(p)
			}
			t.writes, t.last[p] = t.writes[1:], m.end(p)
			m.logs[p] = append(m.logs[p], t)
		default:
			i := m.rng.IntN(len(t.unmarked))
			p := t.unmarked[i]
			t.decided, t.marker[p], t.unmarked = true, m.end(p), slices.Delete(t.unmarked, i, i+1)
			m.logs[p] = append(m.logs[p], t)
		}
	}
	m.now++
	return m.now
}

func (m *model) sample() {
	busy := m.rng.IntN(2) // whether producers write during the sample
	round := func() Round {
		r := Round{Sent: m.pass(0), Ends: map[types.TopicPartition]types.Offset{}}
		for _, p := range m.rng.Perm(len(m.logs)) {
			r.Ends[partition(p)] = m.end(p)
			r.Received = m.pass(busy)
		}
		return r
	}
	first := round()
	ongoing := mirror.Ongoing{Sent: m.pass(0)}
	for id, t := range m.current {
		if m.listing && t != nil && !t.decided {
			ongoing.Producers = append(ongoing.Producers, types.ProducerID(id))
		}
	}
	ongoing.Received = m.pass(busy)
	m.history.Samples.Add(ongoing, first, round())
}

func (m *model) key(producer int) Key { return Key{"app", partition(producer - 1)} }

// mirrored reads the offsets log and returns the other partitions' facts, each with its own lag.
func (m *model) mirrored() (parts []mirror.TxnFacts) {
	m.history.SetAbsent()
	for p, log := range m.logs {
		log = log[:len(log)-m.rng.IntN(len(log)/4)]
		f := mirror.TxnFacts{TopicPartition: partition(p), End: types.Offset(len(log)), CompleteAt: -1, FromKnown: -1}
		for i, t := range log {
			o, id := types.Offset(i), types.ProducerID(t.producer)
			at, marked := t.marker[p]
			b := Batch{Base: o, Next: o + 1, Producer: id, Epoch: t.epoch, Kind: Transactional, Commits: []Commit{{m.key(t.producer), Value{Offset: t.consumed, Position: o}}}}
			if marked && at == o {
				b.Kind = map[bool]Kind{true: CommitMarker, false: AbortMarker}[t.commit]
				f.Ends = append(f.Ends, mirror.TxnEnd{Producer: id, Epoch: t.epoch, DataEpoch: t.epoch, First: t.first[p], Last: t.last[p], At: o, Commit: t.commit})
			} else if o == t.first[p] && (!marked || at >= f.End) {
				f.Open = append(f.Open, mirror.TxnOpen{Producer: id, Epoch: t.epoch, First: o})
			}
			if p == offsetsLog {
				m.history.Logs[0].Append([]Batch{b}, f.End)
			}
		}
		parts = append(parts, f)
	}
	return parts[:offsetsLog]
}

// check returns the number of transactions that the point keeps, or what is wrong with it.
func (m *model) check(point Point) (kept int, err error) {
	want := map[Key]types.Offset{m.key(1): -1, m.key(2): -1}
	intact := slices.Clone(point.Ends) // below this, no committed record is lost
	for i, t := range m.txns {
		in, out := 0, len(t.writes)
		for p, first := range t.first {
			switch at, marked := t.marker[p]; {
			case p == offsetsLog || !t.commit:
			case marked && at < point.Ends[p]:
				in++
			default:
				out, intact[p] = out+1, min(intact[p], first)
			}
		}
		switch {
		case in == 0:
			continue
		case out > 0:
			return 0, fmt.Errorf("transaction %d is half committed", i)
		case t.producer > 0 && t.consumed > intact[t.producer-1]:
			return 0, fmt.Errorf("transaction %d survives without its input", i)
		case t.producer > 0:
			want[m.key(t.producer)] = t.consumed
		}
		kept++
	}
	got := map[Key]types.Offset{}
	for _, c := range point.Offsets {
		got[c.Key] = c.Offset
	}
	if !maps.Equal(got, want) {
		return 0, fmt.Errorf("offsets %v, want %v", got, want)
	}
	return kept, nil
}

func TestPointOfBusyPipeline(t *testing.T) {
	// Lag and aborts alone leave about 69% of the transactions.
	for _, c := range []struct {
		name            string
		kip890, listing bool
		percentKept     int
	}{{"KIP-890", true, false, 64}, {"one epoch", false, true, 60}, {"one epoch without ListTransactions", false, false, 60}} {
		t.Run(c.name, func(t *testing.T) {
			kept, all := 0, 0
			for seed := range uint64(200) {
				m := &model{rng: rand.New(rand.NewPCG(seed, 1)), kip890: c.kip890, listing: c.listing}
				for range 100 {
					m.sample()
					m.pass(10 + int(seed%3)*20)
				}
				point, refusal := m.history.Point(m.mirrored(), TxnTopics{}, mirror.Evidence{})
				if refusal != nil {
					t.Fatalf("seed %d: %v", seed, refusal)
				}
				n, err := m.check(point)
				if err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
				kept, all = kept+n, all+len(m.txns)
			}
			if t.Logf("kept %d of %d", kept, all); kept*100 < all*c.percentKept {
				t.Errorf("want at least %d%%", c.percentKept)
			}
		})
	}
}
