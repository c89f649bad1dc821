package running

import (
	"reflect"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/backlog"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Progress is what the driving node knows beyond the record.
type Progress struct {
	returnID string
	now      func() types.Millis
	Remarks  remarks
	spare    chan spareClient
	meter    backlog.Meter
	// remembered has the values of remember, by their type.
	remembered sync.Map

	mu       sync.Mutex // guards the following
	results  map[types.TopicPartition]tasks.Result
	waiting  string
	caughtUp bool
	// longerRounds counts the rounds in a row that were too long for a cutover, and no shorter than the one before.
	longerRounds int
}

// Remember returns the one value of a type that all drivers of an operation on this node share.
func Remember[T any](p *Progress) *T {
	value, _ := p.remembered.LoadOrStore(reflect.TypeFor[T](), new(T))
	return value.(*T)
}

func (svc *Service) progressOf(mirror string, ret *meta.Return) *Progress {
	if !ret.Active() {
		return &Progress{}
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if p := svc.progress[mirror]; p == nil || p.returnID != ret.ID {
		svc.progress[mirror] = &Progress{returnID: ret.ID, now: svc.env.Node.Now,
			results: map[types.TopicPartition]tasks.Result{}, spare: make(chan spareClient)}
	}
	return svc.progress[mirror]
}

// Observe takes the newest results of some partitions.
func (p *Progress) Observe(results []tasks.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	advanced := false
	for _, r := range results {
		if old := p.results[r.TopicPartition]; r.End == 0 { // it did not get as far as the logs
			old.Error = r.Error
			p.results[r.TopicPartition] = old
		} else {
			p.results[r.TopicPartition], advanced = r, advanced || r.Copied > old.Copied
		}
	}
	if advanced && !p.caughtUp && !slices.ContainsFunc(results, func(r tasks.Result) bool { return r.Error != "" }) {
		p.waiting = "" // the retry is making progress
	}
}

// EndRound counts a round of the copy. longer is set if it shows that the copy is falling behind.
func (p *Progress) EndRound(longer bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longerRounds++
	if !longer {
		p.longerRounds = 0
	}
}

// Wait records what the driver waits for, and reports whether that is new.
func (p *Progress) Wait(reason error, caughtUp bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.waiting
	if p.waiting, p.caughtUp = "", caughtUp; reason != nil {
		p.waiting = reason.Error()
	}
	return p.waiting != before
}

// StatusOf combines a stored operation with the progress that this node knows of.
func (svc *Service) StatusOf(name string, ret *meta.Return, advice []note.Note) status.ReturnStatus {
	st := status.ReturnStatus{
		Mirror: name, ClusterID: ret.ClusterID, Bootstrap: ret.Bootstrap, Plan: ret.Plan, Phase: ret.Phase,
		Halted: ret.Halted, HaltCode: ret.HaltCode, CopyOnly: ret.CopyOnly, Follower: ret.IsFollower,
		StartedAt: ret.StartedAt, PauseMs: max(0, ret.OpenedAt-ret.FencedAt), Records: ret.Records, Groups: ret.Groups, GroupEffects: ret.GroupEffects,
		Message: slices.Concat(note.Messages(advice), ret.Notes), Findings: slices.Concat(advice, findings.Recorded(ret)),
	}
	p := svc.progressOf(name, ret)
	st.Message = p.Remarks.after(st.Message)
	p.mu.Lock()
	defer p.mu.Unlock()
	if ret.Active() && ret.Halted == "" {
		st.Waiting, st.CaughtUp = p.waiting, p.caughtUp
	}
	if isCopying(ret) {
		reading := p.meter.Read(p.now())
		st.Behind = p.behind(ret, reading)
		if reading != nil {
			st.Backlog = &reading.ReturnBacklog
		}
	}
	for _, t := range ret.Topics {
		for n, plan := range t.Partitions {
			var r tasks.Result
			if ret.Active() && !ret.Committed() {
				r = p.results[types.TopicPartition{Topic: t.Name, Partition: int32(n)}]
				r.End = max(r.End, plan.Goal)
			}
			shown := status.ReturnProgress{Topic: t.Name, Partition: int32(n), Mode: t.Mode, Begin: plan.Begin, Error: r.Error,
				Copied: max(r.Copied, plan.Verified), Verified: max(r.Verified, plan.Verified), End: max(r.End, plan.Verified)}
			if t.Renumber || len(plan.Map) > 0 {
				showRenumbered(&shown, ret, &t)
			}
			st.Partitions, st.Records = append(st.Partitions, shown), st.Records+r.Records
			st.Total += int64(shown.End - plan.Begin)
			st.Copied += int64(shown.Copied - plan.Begin)
			st.Verified += int64(shown.Verified - plan.Begin)
		}
	}
	return st
}

// showRenumbered corrects a partition's progress, which is in nominal offsets.
func showRenumbered(p *status.ReturnProgress, ret *meta.Return, t *meta.ReturnTopic) {
	plan := t.Partitions[p.Partition]
	p.Renumber, p.RenumberedFrom = true, plan.From()
	for _, offset := range []*types.Offset{&p.Copied, &p.Verified, &p.End} {
		*offset = max(plan.Begin, *offset-plan.Trim)
		if ret.Committed() || !ret.Active() {
			*offset = t.KafkaEnd(int(p.Partition))
		}
	}
}
