package mirrors

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/status"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

const (
	rewindProfile = "mirrors-rewind"
	probeSetBack  = "rewind: a group that was set back is judged"
	probeRestart  = "rewind: the standby restarts before the failover"

	// unnoticed is how long a partition can be stale without a trace: the waits of two fetches with their round trips,
	// and after a restart the time between two surveys.
	unnoticed = 3500 * time.Millisecond
)

// rewinds is the profile in which an at-least-once application keeps committing while the mirror cannot read one of
// the partitions that it writes to. Then the source is lost.
func rewinds(o *Options) {
	o.Sites, o.Partitions, o.Producers, o.Kafka, o.Compacted, o.Unclean = 2, 3, 1, false, false, false
	o.History, o.Length, o.PowerLoss, o.LateVerbs, o.Loyal = true, 70*time.Second, 0, 0, 1
	o.Rates = map[string]float64{"mirror": 30, "rewind": 20, "elect-preferred": 2, "crash": 0.5, "cut-link": 1}
}

func rewindMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "mirrors-trusts-offsets", Rule: "R38: a failover keeps an offset whose group's output was not copied",
		Finds: []string{"OffsetHasOutput"}, Profile: rewindProfile,
		Change: &mutation{rules: partition.MirrorRules{Mirror: host.Rules{TrustsOffsets: true}}},
	}
}

// processor is an application at the source. It reads partition 0, and everything in the topic counts as its output.
type processor struct {
	w               *world
	source, standby *site
	group           string
	commits         []processed
	stopped         bool
}

// processed has the source's high watermarks at the time of a commit. The first is the committed offset.
type processed struct {
	at   time.Duration
	ends []types.Offset
}

// beginRewind runs the scenario of the profile, once.
func (w *world) beginRewind(d kernel.Dice) string {
	c, name := w.present(d)
	if c == nil || w.verbs[rewindProfile] > 0 || !c.mirrorsEverything() {
		return ""
	}
	w.verbs[rewindProfile]++
	source := w.sites[1-c.Number]
	p := &processor{w: w, source: source, standby: c, group: groupsAt(source.Number)[0]}
	p.run(d)
	var elapsed time.Duration
	then := func(after time.Duration, what string, do func()) {
		elapsed += after
		w.k.After(elapsed, what, func() {
			if !w.healed {
				do()
			}
		})
	}
	tp := types.TopicPartition{Topic: cluster.TopicName, Partition: int32(d.IntN(w.o.Partitions))}
	then(d.Between(2*time.Second, 10*time.Second), "a partition goes stale", func() {
		w.stale = &stale{TopicPartition: tp, site: c, since: w.k.Now}
	})
	isLost := d.Chance(0.7)
	then(d.Between(time.Second, 15*time.Second), "the source is lost", func() {
		if isLost {
			w.separate(c)
		}
	})
	if d.Chance(0.5) {
		then(d.Between(0, 5*time.Second), "the standby restarts", func() {
			w.k.Probe(probeRestart)
			kernel.Pick(d, c.CrashOne, c.CrashAll)(d)
		})
	}
	then(d.Between(0, 15*time.Second), "the failover after a stale partition", func() { p.failOver(d, name) })
	return c.Prefix + "will not be able to read " + tp.String()
}

func (p *processor) run(d kernel.Dice) {
	w := p.w
	if w.healed {
		w.stale = nil
		return
	}
	w.k.After(d.Between(200*time.Millisecond, 600*time.Millisecond), "the processor commits", func() { p.run(d) })
	if p.stopped {
		return
	}
	now := processed{at: w.k.Now}
	for n := range int32(w.o.Partitions) {
		view, isLed := w.leaderView(p.source, meta.PartitionID{Topic: p.source.TopicID(), Number: n})
		if !isLed {
			return
		}
		now.ends = append(now.ends, view.HighWatermark)
	}
	if m := p.source.AnyMachine(d); m.Serves() && w.commitAs(d, m, p.group, 0, 0) != "" {
		p.commits = append(p.commits, now)
	}
	for _, pen := range w.pens {
		if len(pen.Queue) == 0 {
			pen.Write(1)
		}
	}
}

func (p *processor) failOver(d kernel.Dice, name string) {
	p.w.verb(d, p.standby, "failover "+name, func(ctx context.Context, m *mirror.Mirrors) error {
		st, err := m.Failover(ctx, name, nil)
		p.stopped = true
		isClaimed := !note.Has(st.Findings, rewind.FindingAhead) && !note.Has(st.Findings, status.FindingUnfinished)
		isMirrored := func(p status.PartitionStatus) bool { return !p.IsWritable() } // a failback has overtaken it
		if err != nil || !isClaimed || slices.ContainsFunc(st.Partitions, isMirrored) {
			return err
		}
		for _, m := range p.standby.Machines {
			if m.Serves() {
				m.Task(func() { p.check(m, note.Has(st.Findings, rewind.FindingSetBack)) })
			}
		}
		return nil
	})
}

// check is OffsetHasOutput: unless the failover says otherwise, the promoted logs have what the source had before
// the group committed the offset from which it continues.
func (p *processor) check(m *cluster.Machine, wasSetBack bool) {
	offsets, code := m.Node.Groups().Offsets(m.Node.Context(), p.group)
	if code != 0 || len(offsets) == 0 {
		return
	}
	var committed processed
	for _, c := range p.commits {
		if c.ends[0] <= offsets[0].Offset && (committed.ends == nil || c.ends[0] > committed.ends[0]) {
			committed = c
		}
	}
	if wasSetBack {
		p.w.k.Probe(probeSetBack)
	}
	for n, end := range committed.ends {
		made, isPromoted := p.standby.promotionOf(int32(n))
		if !isPromoted || made.LogEnd >= end || offsets[0].Offset == 0 {
			continue
		}
		if wasSetBack || !p.wasUnnoticed(committed, n, made.LogEnd) {
			p.w.check.fail("OffsetHasOutput", "%s: group %s continues at %d, committed at %v, but partition %d was "+
				"promoted at %d and had %d records then", m.Name, p.group, offsets[0].Offset, committed.at, n, made.LogEnd, end)
		}
	}
}

// wasUnnoticed reports whether a promoted partition lacks only what was written shortly before a commit.
func (p *processor) wasUnnoticed(commit processed, partition int, logEnd types.Offset) bool {
	isOlderLoss := func(c processed) bool { return c.at <= commit.at-unnoticed && c.ends[partition] > logEnd }
	return p.w.k.Exempts(kernel.StalenessUnnoticed, !slices.ContainsFunc(p.commits, isOlderLoss))
}
