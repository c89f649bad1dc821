package log

import (
	"encoding/json"
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/vectors"
)

type watermarkState struct {
	LogStart      types.Offset `json:"log_start"`
	LogEnd        types.Offset `json:"log_end"`
	HighWatermark types.Offset `json:"high_watermark"`
}

type watermarkVector struct {
	ID, Kind string
	Init     watermarkState
	Steps    json.RawMessage // their shape depends on the kind
}

type watermarkStep struct {
	Op            string
	Offset, Count types.Offset
	Expect        struct {
		Error string
		State watermarkState
	}
}

const watermarkEpoch = 1

// TestWatermarkVectors runs isr_hw's log_watermark against a log, whose high watermark a leader or a follower moves.
func TestWatermarkVectors(t *testing.T) {
	ran := 0
	for _, v := range vectors.Load[watermarkVector](t, "isr_hw") {
		if v.Kind != "log_watermark" {
			continue
		}
		ran++
		t.Run(v.ID, func(t *testing.T) {
			var steps []watermarkStep
			if err := json.Unmarshal(v.Steps, &steps); err != nil {
				t.Fatal(err)
			}
			o := options(memFS(t))
			o.LogStart = v.Init.LogStart
			l, _ := mustOpen(t, o)
			appendSingleRecords(t, l, v.Init.LogEnd-v.Init.LogStart)
			l.SetHighWatermark(v.Init.HighWatermark)
			for i, s := range steps {
				rejection := s.run(t, l)
				view := l.View()
				got := watermarkState{view.LogStart, view.LogEnd, view.HighWatermark}
				if rejection != s.Expect.Error || got != s.Expect.State {
					t.Fatalf("step %d (%s): error %q and %+v, want %+v", i, s.Op, rejection, got, s.Expect)
				}
			}
		})
	}
	if ran == 0 {
		t.Fatal("no vector of kind log_watermark")
	}
}

func appendSingleRecords(t *testing.T, l *Log, n types.Offset) {
	for range n {
		follow(t, l, spec{base: l.View().LogEnd, epoch: watermarkEpoch})
	}
}

// run performs the step, and returns the vectors' name for the error that rejected it.
func (s watermarkStep) run(t *testing.T, l *Log) (rejection string) {
	view := l.View()
	own := replica.Log{LogStart: view.LogStart, LogEnd: view.LogEnd, HighWatermark: view.HighWatermark, History: view.History.Clone()}
	var err error
	switch s.Op {
	case "append":
		appendSingleRecords(t, l, s.Count)
	case "leader_raise":
		fetch := replica.Request{Offset: s.Offset, LastEpoch: types.NoLeaderEpoch, LeaderEpoch: watermarkEpoch}
		if replica.AnswerRequest(&own, watermarkEpoch, fetch).Kind == replica.AnswerOutOfRange {
			return "invalid_argument"
		}
		l.SetHighWatermark(watermarkAfterFetch(&own, s.Offset))
	case "follower_update":
		var f replica.Follower
		f.Begin(replica.Session{Generation: 1, LeaderEpoch: watermarkEpoch, LocalEpoch: watermarkEpoch})
		reply := replica.Reply{To: f.Next(&own), Kind: replica.AnswerData, HighWatermark: s.Offset}
		l.SetHighWatermark(f.Receive(&own, reply).HighWatermark)
	case "truncate":
		_, err = l.Cut(s.Offset, CutReason{Cause: CauseDivergence})
	case "delete_records":
		_, err = l.DeleteRecords(s.Offset)
	default:
		t.Fatalf("unknown operation %s", s.Op)
	}
	if errors.Is(err, ErrOutOfRange) {
		return "OFFSET_OUT_OF_RANGE"
	}
	if err != nil {
		t.Fatal(err)
	}
	return ""
}

// watermarkAfterFetch is the high watermark of a leader whose only follower has fetched at an offset.
func watermarkAfterFetch(own *replica.Log, offset types.Offset) types.Offset {
	var leader replica.Leader
	leader.Lead(1, replica.LeaderState{
		Revision: 1, LeaderEpoch: watermarkEpoch, Replicas: []types.BrokerID{1, 2}, ISR: []meta.ISRMember{{ID: 1}, {ID: 2}},
		MinISR: 1, LogEnd: own.LogEnd, HighWatermark: own.HighWatermark,
	})
	leader.Fetched(replica.FollowerFetch{Replica: 2, BrokerEpoch: types.NoBrokerEpoch, Offset: offset, LeaderEpoch: watermarkEpoch})
	return leader.HighWatermark()
}
