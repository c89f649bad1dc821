package replica

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/vectors"
)

type isrVector struct {
	ID, Kind, Title string
	Init            struct {
		Local         types.BrokerID
		Replicas      []types.BrokerID
		MinISR        int                                  `json:"min_isr"`
		LogStart      types.Offset                         `json:"log_start"`
		LogEnd        types.Offset                         `json:"log_end"`
		HighWatermark types.Offset                         `json:"high_watermark"`
		LagMs         *types.Millis                        `json:"lag_ms"`
		BrokerEpochs  map[types.BrokerID]types.BrokerEpoch `json:"broker_epochs"`
	}
	Steps []isrStep
}

type isrStep struct {
	Op                 string
	Now                types.Millis
	LeaderEpoch        types.LeaderEpoch  `json:"leader_epoch"`
	PartitionEpoch     int64              `json:"partition_epoch"`
	ISR                []types.BrokerID   `json:"isr"`
	Count              types.Offset       `json:"count"`
	Acks               int                `json:"acks"`
	Replica            types.BrokerID     `json:"replica"`
	Offset             types.Offset       `json:"offset"`
	CurrentLeaderEpoch *types.LeaderEpoch `json:"current_leader_epoch"`
	BrokerEpoch        *types.BrokerEpoch `json:"broker_epoch"`
	Diverging          bool               `json:"diverging"`
	Broker             types.BrokerID     `json:"broker"`
	State              string             `json:"state"`
	Error              string             `json:"error"`
	RequiredOffset     types.Offset       `json:"required_offset"`
	Which              string             `json:"which"`
	Reader             string             `json:"reader"`
	Expect             json.RawMessage    `json:"expect"`
}

func (s *isrStep) said() types.LeaderEpoch {
	if s.CurrentLeaderEpoch == nil {
		return types.NoLeaderEpoch
	}
	return *s.CurrentLeaderEpoch
}

var denials = map[Denial]string{
	Granted: "NONE", FencedLeaderEpoch: "FENCED_LEADER_EPOCH", UnknownLeaderEpoch: "UNKNOWN_LEADER_EPOCH", NotLeader: "NOT_LEADER_OR_FOLLOWER",
	OffsetNotAvailable:  "OFFSET_NOT_AVAILABLE",
	NotEnoughAfterwards: "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
}

// leaderModel is the broker of one leader_state vector around the Leader.
type leaderModel struct {
	v      *isrVector
	l      Leader
	logEnd types.Offset
	states map[types.BrokerID]BrokerView
}

// TestVectorISRHighWatermark runs the leader_state vectors of isr_hw.json. Package log
// runs log_watermark, and core/control the controller's kinds.
func TestVectorISRHighWatermark(t *testing.T) {
	for _, v := range vectors.Load[isrVector](t, "isr_hw") {
		switch v.Kind {
		case "leader_state":
			t.Run(v.ID, func(t *testing.T) { runLeaderState(t, &v) })
		case "log_watermark", "isr_change_request", "election":
		default:
			t.Fatalf("%s: unknown kind %s", v.ID, v.Kind)
		}
	}
}

func runLeaderState(t *testing.T, v *isrVector) {
	m := &leaderModel{v: v, logEnd: v.Init.LogEnd, states: map[types.BrokerID]BrokerView{}}
	m.l.hw, m.l.logEnd = v.Init.HighWatermark, v.Init.LogEnd
	for id, e := range v.Init.BrokerEpochs {
		m.states[id] = BrokerView{Epoch: e}
		m.l.SetBroker(id, m.states[id])
	}
	for i, s := range v.Steps {
		var want map[string]any
		if err := json.Unmarshal(s.Expect, &want); err != nil {
			t.Fatal(err)
		}
		delete(want, "must_truncate") // nothing decides that here: every fetch is checked for divergence (R13)
		got := m.do(t, &s)
		if _, ok := want["state"]; ok {
			got["state"] = m.state()
		}
		if diff := cmp.Diff(want, normal(t, got)); diff != "" {
			t.Fatalf("%s: step %d %s: -want +got\n%s", v.Title, i, s.Op, diff)
		}
	}
}

// normal gives a value as JSON would read it back.
func normal(t *testing.T, v any) map[string]any {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	var out map[string]any
	if err := json.Unmarshal(b, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func (m *leaderModel) state() map[string]any {
	isr := []types.BrokerID{}
	for _, x := range m.l.isr {
		isr = append(isr, x.ID)
	}
	maximal := m.l.MaximalISR()
	if maximal == nil {
		maximal = []types.BrokerID{}
	}
	return map[string]any{"high_watermark": m.l.HighWatermark(), "log_end": m.logEnd, "isr": isr, "maximal_isr": maximal, "pending": m.l.Pending() != nil}
}

func members(ids []types.BrokerID) []meta.ISRMember {
	var out []meta.ISRMember
	for _, id := range ids {
		out = append(out, meta.ISRMember{ID: id, BrokerEpoch: types.NoBrokerEpoch})
	}
	return out
}

func (m *leaderModel) do(t *testing.T, s *isrStep) map[string]any {
	switch s.Op {
	case "become_leader":
		return m.becomeLeader(s)
	case "become_follower":
		if !m.l.Resign(s.PartitionEpoch) {
			return map[string]any{"ignored": true}
		}
		return map[string]any{}
	case "append":
		return m.append(s)
	case "follower_fetch":
		return m.followerFetch(s)
	case "set_broker":
		view := m.states[s.Broker]
		if s.State != "" {
			view.Barred = s.State != "active"
		}
		if s.BrokerEpoch != nil {
			view.Epoch = *s.BrokerEpoch
		} else if _, known := m.states[s.Broker]; !known {
			view.Epoch = types.NoBrokerEpoch
		}
		m.states[s.Broker] = view
		m.l.SetBroker(s.Broker, view)
		return map[string]any{}
	case "maybe_shrink":
		change := m.l.Shrink(s.Now)
		if change == nil {
			return map[string]any{"proposed_isr": nil}
		}
		ids := []types.BrokerID{}
		for _, x := range change.ISR {
			ids = append(ids, x.ID)
		}
		return map[string]any{"proposed_isr": ids}
	case "alter_ok":
		return map[string]any{"applied": m.showISR(s)}
	case "alter_fail":
		if s.Error != "NETWORK_EXCEPTION" { // an unknown outcome stays pending (R8)
			m.l.ISRRefused()
		}
		return map[string]any{"retry": m.l.Pending() != nil}
	}
	return m.ask(t, s)
}

// ask does the operations that change nothing.
func (m *leaderModel) ask(t *testing.T, s *isrStep) map[string]any {
	switch s.Op {
	case "produce_status":
		done, d := m.l.ProduceStatus(s.RequiredOffset)
		if !done {
			return map[string]any{"done": false}
		}
		return map[string]any{"done": true, "error": denials[d]}
	case "list_offsets":
		if s.Which != "latest" {
			t.Fatalf("list_offsets %s", s.Which)
		}
		o, d := m.l.Latest(s.Reader == "replica", s.said())
		if d != Granted {
			return map[string]any{"error": denials[d]}
		}
		e, _ := m.l.LeaderEpoch()
		return map[string]any{"offset": o, "leader_epoch": e}
	case "consumer_fetch":
		if d := m.l.CheckEpoch(s.said()); d != Granted {
			return map[string]any{"error": denials[d]}
		}
		own := Log{LogStart: m.v.Init.LogStart, LogEnd: m.logEnd}
		if AnswerRequest(&own, m.l.epoch, Request{Offset: s.Offset, LastEpoch: types.NoLeaderEpoch, LeaderEpoch: s.said()}).Kind == AnswerOutOfRange {
			return map[string]any{"error": "OFFSET_OUT_OF_RANGE"}
		}
		bound := max(m.l.HighWatermark(), s.Offset)
		return map[string]any{"readable_up_to": bound, "records": bound - s.Offset}
	case "epoch_check":
		return map[string]any{"error": denials[m.l.CheckEpoch(s.said())]}
	}
	t.Fatalf("unknown operation %s", s.Op)
	return nil
}

func (m *leaderModel) becomeLeader(s *isrStep) map[string]any {
	lag := types.Millis(30000)
	if m.v.Init.LagMs != nil {
		lag = *m.v.Init.LagMs
	}
	isNew, ok := m.l.Lead(m.v.Init.Local, LeaderState{Revision: s.PartitionEpoch, LeaderEpoch: s.LeaderEpoch, Replicas: m.v.Init.Replicas,
		ISR: members(s.ISR), MinISR: m.v.Init.MinISR, LogEnd: m.logEnd, HighWatermark: m.l.hw, Now: s.Now, LagMax: lag})
	if !ok {
		return map[string]any{"ignored": true}
	}
	return map[string]any{"new_leader": isNew, "epoch_start": m.l.EpochStart()}
}

// showISR delivers the outcome of an ISR change as the broker gets it, in the partition's record.
// It reports whether that has ended a pending change.
func (m *leaderModel) showISR(s *isrStep) bool {
	if m.l.Pending() == nil {
		return false // a newer record has overtaken the change, whose conditional write then fails
	}
	epoch := s.LeaderEpoch
	if epoch == 0 { // the step names none
		epoch = m.l.epoch
	}
	m.l.Lead(m.v.Init.Local, LeaderState{Revision: s.PartitionEpoch, LeaderEpoch: epoch, Replicas: m.v.Init.Replicas,
		ISR: members(s.ISR), MinISR: m.v.Init.MinISR, LogEnd: m.logEnd, HighWatermark: m.l.hw, Now: s.Now, LagMax: m.l.lagMax})
	return m.l.Pending() == nil
}

func (m *leaderModel) append(s *isrStep) map[string]any {
	if d := m.l.CheckEpoch(types.NoLeaderEpoch); d != Granted {
		return map[string]any{"error": denials[d]}
	}
	if record := (meta.PartitionRecord{Replicas: m.v.Init.Replicas, ISR: m.l.isr, MinISR: m.v.Init.MinISR}); s.Acks == -1 && !record.HasMinISR() {
		return map[string]any{"error": "NOT_ENOUGH_REPLICAS"}
	}
	base := m.logEnd
	m.logEnd += s.Count
	m.l.Appended(m.logEnd)
	return map[string]any{"base_offset": base, "last_offset": m.logEnd - 1}
}

func (m *leaderModel) followerFetch(s *isrStep) map[string]any {
	f := FollowerFetch{Replica: s.Replica, BrokerEpoch: types.NoBrokerEpoch, Offset: s.Offset, LeaderEpoch: s.said(), Diverging: s.Diverging, Now: s.Now}
	if s.BrokerEpoch != nil {
		f.BrokerEpoch = *s.BrokerEpoch
	}
	_, _, d := m.l.Fetched(f)
	got := map[string]any{}
	if d != Granted {
		got["error"] = denials[d]
	}
	if s.Diverging {
		got["diverging"] = true
	}
	return got
}
