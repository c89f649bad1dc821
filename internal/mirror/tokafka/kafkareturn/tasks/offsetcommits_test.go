package tasks

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

// testLog has one record in each batch.
type testLog struct {
	t       *testing.T
	batches [][]byte
	// leaderEpoch is that of the next batch.
	leaderEpoch types.LeaderEpoch
}

func (l *testLog) append(raw []byte) {
	batch.Stamp(raw, types.Offset(len(l.batches)), l.leaderEpoch)
	l.batches = append(l.batches, raw)
}

func (l *testLog) record(options batch.BuilderOptions, key, value []byte, headers ...batch.RecordHeader) {
	b := batch.NewBuilder(options)
	b.Append(1, key, value, headers...)
	raw, err := b.Build()
	must.NoError(l.t, err)
	l.append(raw)
}

func (l *testLog) commitOffset(producer types.ProducerID, epoch int16) {
	key := kmsg.OffsetCommitKey{Version: 1, Group: "app", Topic: "in"}
	value := kmsg.OffsetCommitValue{Version: 3}
	options := batch.BuilderOptions{Producer: &batch.Producer{ID: producer, Epoch: epoch}, Transactional: true}
	l.record(options, key.AppendTo(nil), value.AppendTo(nil))
}

func (l *testLog) mark(kind batch.MarkerKind, producer types.ProducerID, epoch int16) {
	l.append(batch.NewMarker(kind, producer, epoch, 0, 1))
}

// log leaves out the batches that have been set to nil.
func (l *testLog) log() logcopy.Log {
	return logcopy.Log{End: types.Offset(len(l.batches)), Read: func(from types.Offset) ([]byte, error) {
		for _, raw := range l.batches[from:] {
			if raw != nil {
				return raw, nil
			}
		}
		return nil, nil
	}}
}

func TestCommitsArePairedWithTheirMarkers(t *testing.T) {
	l := &testLog{t: t}
	l.commitOffset(1, 0) // transaction.version 2 raises the epoch
	l.mark(batch.Commit, 1, 1)
	l.commitOffset(1, 2)
	l.mark(batch.Abort, 1, 3)
	l.commitOffset(2, 5)
	l.mark(batch.Commit, 2, 5)
	l.commitOffset(3, 7)
	l.commitOffset(1, 3)
	for range commitsPerStep {
		l.record(batch.BuilderOptions{}, nil, nil)
	}
	l.mark(batch.Commit, 1, 4)
	commits, err := collectCommits(l.log(), 0)
	must.NoError(t, err)
	got := map[types.ProducerID]string{}
	for _, c := range commits.List {
		got[c.Producer] = fmt.Sprint(c.Single, c.Shared)
	}
	const want = "map[1:[{1 1} {4 4}] [{5 32767}] 2:[] [{5 32767}] 3:[] [{7 32767}]]"
	if fmt.Sprint(got) != want || commits.Incomplete {
		t.Errorf("got %v, want %s; incomplete: %t", got, want, commits.Incomplete)
	}
}

func TestTheCoordinatorsLogShowsWhichTopicsAreOutput(t *testing.T) {
	l := &testLog{t: t}
	end := func(state transaction.State, topics ...string) {
		m := &transaction.Metadata{ProducerID: 1, State: state}
		for _, topic := range topics {
			m.Partitions = append(m.Partitions, types.TopicPartition{Topic: topic})
		}
		key, value := transactions.EncodeRecord(transaction.Record{ID: "pooled", Value: m})
		l.record(batch.BuilderOptions{}, key, value)
	}
	end(transaction.PrepareCommit, txnhistory.OffsetsTopic, "both", "out")
	end(transaction.PrepareCommit, "both", "own")
	end(transaction.Ongoing, "out")
	end(transaction.PrepareAbort, "out")
	read := func() string {
		found, err := collectOutputs(l.log(), 0)
		must.NoError(t, err)
		return fmt.Sprint(found.only(1, true), found.only(1, false))
	}
	if got := read(); got != "[__consumer_offsets out] [own]" {
		t.Errorf("got %s", got)
	}
	l.batches[1] = nil
	if got := read(); got != "[] []" {
		t.Errorf("after compaction, got %s", got)
	}
}

func TestCommitsThatACrashMayHaveCutAreNotTakenForAbsent(t *testing.T) {
	for name, c := range map[string]struct {
		afterCrash func(*testLog)
		want       string
	}{
		"the coordinator aborts": {func(l *testLog) { l.mark(batch.Abort, 1, 107) }, "[{101 32767}]"},
		"the application continues": {func(l *testLog) {
			l.commitOffset(1, 108)
			l.mark(batch.Commit, 1, 109)
		}, "[{101 108} {110 32767}]"},
	} {
		l := &testLog{t: t}
		l.commitOffset(1, 99)
		l.mark(batch.Commit, 1, 100)
		l.leaderEpoch++
		c.afterCrash(l)
		commits, err := collectCommits(l.log(), 0)
		must.NoError(t, err)
		if got := fmt.Sprint(commits.List[0].Shared); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestALongCompactedRangeTakesFewFetches(t *testing.T) {
	const end = 1_000_000_000
	l := &testLog{t: t}
	l.commitOffset(1, 0)
	batch.Stamp(l.batches[0], end-1, 0)
	fetches := 0
	old := logcopy.Log{End: end, Read: func(types.Offset) ([]byte, error) {
		fetches++
		return l.batches[0], nil
	}}
	commits, err := collectCommits(old, 0)
	must.NoError(t, err)
	if fetches > 40 || !commits.Incomplete {
		t.Errorf("%d fetches; incomplete: %t", fetches, commits.Incomplete)
	}
}
