package logcopy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// slot is one offset of a model log. It is a marker if it has no value.
type slot struct {
	epoch     types.LeaderEpoch
	producer  types.ProducerID
	value     string
	kind      batch.MarkerKind
	compacted bool
}

type model []slot

// open returns the first offsets of the open transactions.
func (m model) open() map[types.ProducerID]types.Offset {
	first := map[types.ProducerID]types.Offset{}
	for offset, s := range m {
		_, isOpen := first[s.producer]
		if s.value == "" {
			delete(first, s.producer)
		} else if s.producer > 0 && !isOpen {
			first[s.producer] = types.Offset(offset)
		}
	}
	return first
}

func (m model) write(r *rand.Rand, leader types.LeaderEpoch, count int) model {
	for range count {
		s := slot{epoch: leader, producer: types.ProducerID(r.IntN(4)), value: fmt.Sprint(r.Int64())}
		if _, isOpen := m.open()[s.producer]; isOpen && r.IntN(2) == 0 {
			s.value = ""
			s.kind = []batch.MarkerKind{batch.Commit, batch.Commit, batch.Abort}[r.IntN(3)]
		}
		m = append(m, s)
	}
	return m
}

// end writes markers for the open transactions in some order. outcome reports false for one that stays open.
func (m model) end(r *rand.Rand, leader types.LeaderEpoch, outcome func() (batch.MarkerKind, bool)) model {
	for _, producer := range r.Perm(4) {
		_, isOpen := m.open()[types.ProducerID(producer)]
		if kind, ends := outcome(); isOpen && ends {
			m = append(m, slot{epoch: leader, producer: types.ProducerID(producer), kind: kind})
		}
	}
	return m
}

// committed returns the values that a consumer of committed records gets from the offsets below an end. It leaves out
// those that another log has compacted, because later records replace them.
func (m model) committed(end types.Offset, other model) (values []string) {
	commits := map[types.ProducerID]bool{0: true}
	for offset, s := range slices.Backward(m) {
		isReplaced := offset < len(other) && other[offset].compacted && other[offset].value == s.value
		if s.value == "" {
			commits[s.producer] = s.kind == batch.Commit
		} else if commits[s.producer] && !isReplaced && types.Offset(offset) < end {
			values = append(values, fmt.Sprint(offset, ":", s.value))
		}
	}
	return values
}

func (m model) history(t *testing.T) epoch.History {
	var h epoch.History
	for offset, s := range m {
		if _, err := h.Assign(s.epoch, types.Offset(offset)); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func (m model) log() Log {
	built := new(memoryLog)
	for _, s := range m {
		switch {
		case s.compacted:
			built.end++
		case s.value == "":
			built.marker(s.producer, s.kind)
		default:
			built.data(s.producer, s.value)
		}
	}
	return built.log()
}

// compareModels does as a return's survey.
func compareModels(t *testing.T, kafka, local model, leader types.LeaderEpoch, mirrored types.Offset) (Tail, types.Offset) {
	epochs, end := kafka.history(t), types.Offset(len(kafka))
	if _, err := epochs.Assign(leader, end); err != nil {
		t.Fatal(err)
	}
	search := writeback.SearchDivergence(replica.Log{LogEnd: mirrored, History: local.history(t)}, local[mirrored-1].epoch)
	for !search.Done {
		found, endOfEpoch := epochs.OffsetForLeaderEpoch(search.Epoch, leader, 0, end)
		search.Apply(replica.EpochEnd{Epoch: found, End: endOfEpoch})
	}
	h := History{Trusted: search.Mirrored.LogEnd, Mirrored: mirrored}
	tail, err := FindTail(kafka.log(), local.log(), h)
	if err != nil {
		t.Fatal(err)
	}
	return tail, h.Trusted
}

// Kafka loses pages of several epochs, ends some transactions, and may accept more records. The standby has failed over
// and compacted. Whatever a return keeps at Kafka must then be what consumers get here.
func TestKafkaIsContinuedOnlyWithTheSameCommittedRecords(t *testing.T) {
	const promoted = 100
	continued, blocked := 0, 0
	for seed := range uint64(4000) {
		r := rand.New(rand.NewPCG(seed, 7))
		var original model
		for leader := range types.LeaderEpoch(3) {
			original = original.write(r, 2*leader, 1+r.IntN(5))
		}
		mirrored := types.Offset(len(original) - r.IntN(2))
		local := slices.Clone(original[:mirrored]).end(r, promoted, func() (batch.MarkerKind, bool) { return batch.Abort, true })
		local = local.write(r, promoted, r.IntN(4))
		for i := range local {
			local[i].compacted = local[i].value != "" && r.IntN(6) == 0
		}
		survived := types.Offset(max(0, len(original)-r.IntN(7)))
		leader := types.LeaderEpoch(5)
		kafka := slices.Clone(original[:survived]).end(r, leader, func() (batch.MarkerKind, bool) {
			return []batch.MarkerKind{batch.Abort, batch.Abort, batch.Commit}[r.IntN(3)], r.IntN(5) > 0
		})
		kafka = kafka.write(r, leader, r.IntN(2)*r.IntN(3))

		tail, divergence := compareModels(t, kafka, local, leader, mirrored)
		if want := min(survived, mirrored); divergence != want {
			t.Fatalf("seed %d: the epochs diverge at %d, want %d", seed, divergence, want)
		}
		if tail.CommittedHere {
			blocked++
			if slices.Equal(local.committed(divergence, local), kafka.committed(divergence, local)) {
				t.Fatalf("seed %d: a commit counts as lost, although both have the same below %d", seed, divergence)
			}
			continue
		}
		here, there := local.committed(tail.Offset, local), kafka.committed(tail.Offset, local)
		if slices.ContainsFunc(here, func(value string) bool { return !slices.Contains(there, value) }) {
			t.Fatalf("seed %d: below the tail at %d, Kafka has committed %q, and the standby %q", seed, tail.Offset, there, here)
		}
		if tail.Offset == types.Offset(len(kafka)) {
			continued++
			if !slices.Equal(here, there) {
				t.Fatalf("seed %d: Kafka is continued with %q, and the standby has %q", seed, there, here)
			}
		} else if survived <= mirrored && len(kafka) == int(survived) {
			t.Fatalf("seed %d: a log that has only lost its end has a tail at %d", seed, tail.Offset)
		}
	}
	if continued < 400 || blocked < 200 {
		t.Errorf("%d logs were continued and %d had lost a commit, want many of each", continued, blocked)
	}
}

func TestLostCommitsAreFoundWithinOneEpoch(t *testing.T) {
	open := func() *memoryLog { return new(memoryLog).data(1, "a").data(2, "b") }
	for name, c := range map[string]struct{ kafka, local *memoryLog }{
		"aborted in the other order": {
			open().marker(2, batch.Abort).marker(1, batch.Abort), open().marker(1, batch.Commit).marker(2, batch.Commit),
		},
		"aborted at offsets that are empty here": {
			open().marker(1, batch.Abort).marker(2, batch.Abort), open().data(0, "", "").marker(1, batch.Commit).marker(2, batch.Abort),
		},
	} {
		got, err := FindTail(c.kafka.log(), c.local.log(), History{Trusted: c.local.end, Mirrored: c.local.end})
		if want := (Tail{Offset: 2, CommittedHere: true}); err != nil || got != want {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, want)
		}
	}
}
