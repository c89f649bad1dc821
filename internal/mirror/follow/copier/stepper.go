package copier

import (
	"context"
	"log/slog"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
	"tidemark/internal/telemetry"
)

// Stepper is the copying of one partition without goroutines and without a
// source client: the simulator gives the events and carries out what is meant
// for outside the shard. What happens on the shard (the machine, the cuts, the
// vault, the appends, the hold, the promotion) is what a node does.
type Stepper struct {
	c    *Copier
	made uint64 // the cut that was told last
}

// StepperOptions are what a Stepper has of its node.
type StepperOptions struct {
	Node     host.Node // ClusterID, Me and Now are used
	Mirror   string
	ID       meta.PartitionID
	Part     host.Partition
	Settings *config.Mirror
	Logger   *slog.Logger
	Metrics  *telemetry.Metrics
	Rules    host.Rules
}

// Outside is what a step leaves to be done outside the shard.
type Outside struct {
	// Effects in order; a Propose comes as a Proposal.
	Effects []core.Effect
	// Cut: the log was cut at CutAt, or begins there in this process. Committed offsets
	// follow; then call CutFollowed.
	Cut   bool
	CutAt types.Offset
}

// Proposal is a Propose with the revision of the record that it was made from.
type Proposal struct {
	core.Propose
	From meta.Revision
}

// NewStepper makes the copier of a partition that the image has shown.
func NewStepper(o StepperOptions) *Stepper {
	link := host.NewDetachedLink(host.Options{Node: o.Node, Logger: o.Logger, Metrics: o.Metrics, Rules: o.Rules}, o.Mirror, o.Settings)
	return &Stepper{c: newCopier(&Set{link: link, hooks: NoHooks()}, o.ID, o.Part)}
}

// Step shows the record if it has changed, then the event (nil: none); data are
// the records of a Fetched. A stepper that was halted does nothing (I-141).
func (s *Stepper) Step(ev core.Event, data []byte) (Outside, error) {
	if s.c.halted.Load() {
		return Outside{}, nil
	}
	st, err := s.c.stepOnShard(ev, data)
	out := Outside{Effects: st.out, Cut: st.lower, CutAt: st.cut.End}
	if st.lower {
		s.made = st.cut.Made
	}
	for i, e := range out.Effects {
		if p, ok := e.(proposal); ok {
			out.Effects[i] = Proposal{p.Propose, p.from}
		}
	}
	return out, err
}

// CutFollowed says that the group offsets have followed the last cut.
func (s *Stepper) CutFollowed() { s.c.CutFollowed(s.made) }

// Halt ends the copying: later steps do nothing.
func (s *Stepper) Halt() { s.c.halted.Store(true) }

// Status is what the machine says of itself.
func (s *Stepper) Status() core.Status {
	if st := s.c.status.Load(); st != nil {
		return st.Status
	}
	return core.Status{}
}

// Promote computes the promotion after Halt, and the revision it was made from (R23).
func (s *Stepper) Promote(req core.PromoteRequest) (done core.Promotion, from meta.Revision, err error) {
	err = s.c.part.Do(s.c.link.Detached(), func(o host.Owned) error {
		done, from, err = s.c.Promote(o, req)
		return err
	})
	return done, from, err
}

// Own gives the log as the machine sees it, with the record that the partition was shown last.
func (s *Stepper) Own() (own core.Own, rec *meta.PartitionRecord, rev meta.Revision, err error) {
	err = s.c.part.Do(s.c.link.Detached(), func(o host.Owned) error {
		rec, rev = o.Record()
		own = s.c.own(o)
		return nil
	})
	return own, rec, rev, err
}

// WithRecords makes the event of a source's answer, as a fetcher does.
func (s *Stepper) WithRecords(f core.Fetch, reply replica.Reply, records []byte) (core.Event, []byte) {
	return withRecords(f, reply, records)
}

// LastBatchBelow reads the own batch that a probe compares.
func (s *Stepper) LastBatchBelow(below types.Offset) (raw []byte, h batch.Header, ok bool, err error) {
	return logread.LastBatchBelow(s.c.part.Log(), below)
}

// Compare compares an own batch with what the source has from its base offset on.
func (s *Stepper) Compare(own []byte, h batch.Header, theirs []byte, compacted bool) (core.ProbeResult, error) {
	return compareWith(own, h, theirs, compacted)
}

// ReadBack restores from the vault what a failback truncated, as an abandon does.
func (s *Stepper) ReadBack(ctx context.Context, v host.VaultLister) error {
	own, rec, _, err := s.Own()
	if err != nil {
		return err
	}
	_, err = ReadBack(ctx, v, host.LedPartition{ID: s.c.id, Name: s.c.tp, Partition: s.c.part}, own.LogEnd, rec.Mirror.EndBefore, core.BackTo(rec))
	return err
}
