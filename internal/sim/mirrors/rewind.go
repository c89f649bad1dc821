package mirrors

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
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
	probeChoice   = "rewind: the failover asks the operator"
	probeLocal    = "rewind: the group commits on the standby"
)

// rewinds is the profile in which an at-least-once application keeps committing while the mirror cannot read one of
// the partitions that it writes to. Then the source is lost.
func rewinds(o *Options) {
	o.Sites, o.Partitions, o.Producers, o.Kafka, o.Compacted, o.Unclean = 2, 3, 1, false, false, false
	o.History, o.Length, o.PowerLoss, o.LateVerbs, o.Loyal = true, 110*time.Second, 0, 0, 1
	o.Rates = map[string]float64{"mirror": 30, "rewind": 20, "elect-preferred": 2, "crash": 0.5, "cut-link": 1}
}

func rewindMutations() (list []*kernel.Mutation) {
	add := func(name, rule string, rules host.Rules) {
		list = append(list, &kernel.Mutation{
			Name: name, Rule: "R38: " + rule, Finds: []string{"OffsetHasOutput"}, Profile: rewindProfile,
			Change: &mutation{rules: partition.MirrorRules{Mirror: rules}},
		})
	}
	add("mirrors-trusts-offsets", "a failover keeps an offset whose group's output was not copied", host.Rules{TrustsOffsets: true})
	add("mirrors-trusts-silence", "a partition counts as copied until a fetch is overdue", host.Rules{TrustsSilence: true})
	add("mirrors-ignores-long-lags", "a lag of over a minute sets no group back", host.Rules{IgnoresLongLags: true})
	add("mirrors-trusts-local-offsets", "a failover keeps what a group has committed on the standby", host.Rules{TrustsLocalOffsets: true})
	list[len(list)-1].FirstSeed = 60 // it shows only if no stale partition sets the group back
	return list
}

// processor is an application at the source. It reads partition 0, and everything in the topic counts as its output.
type processor struct {
	w               *world
	source, standby *site
	group           string
	commits         []processed
	stopped         bool
	// unsettled is set while a commit on the standby may still arrive, which could be after the failover.
	unsettled bool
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
	lag := kernel.Pick(d, d.Between(0, 1500*time.Millisecond), d.Between(time.Second, 15*time.Second),
		d.Between(62*time.Second, 70*time.Second))
	then(lag, "the source is lost", func() {
		if isLost {
			w.separate(c)
		}
	})
	if isLost && d.Chance(0.4) {
		then(d.Between(0, time.Second), "the processor starts on the standby", p.commitOnStandby)
		elapsed += time.Second
	}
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

// commitOnStandby commits all input that the standby has, although the output for it is rejected there.
func (p *processor) commitOnStandby() {
	view, isLed := p.w.leaderView(p.standby, meta.PartitionID{Topic: p.standby.TopicID()})
	if !isLed {
		return
	}
	commit := group.Commit{Group: p.group, Generation: -1, Offsets: []group.CommitOffset{{
		Topic: cluster.TopicName, Offset: view.HighWatermark, LeaderEpoch: types.NoLeaderEpoch, Retention: -1,
	}}}
	p.unsettled = true
	for _, m := range p.standby.Machines {
		if !m.Serves() {
			continue
		}
		m.Task(func() {
			r := m.Node.Groups().Commit(m.Node.Context(), commit)
			if r.Code == errcode.None && r.Partitions[0] == errcode.None {
				p.w.k.Probe(probeLocal)
				p.unsettled = false
			}
		})
	}
}

func (p *processor) failOver(d kernel.Dice, name string) {
	isJudged := !p.unsettled
	p.w.verb(d, p.standby, "failover "+name, func(ctx context.Context, m *mirror.Mirrors) error {
		st, err := m.Failover(ctx, name, nil)
		if errors.As(err, new(status.GroupsAheadError)) {
			p.w.k.Probe(probeChoice)
			st, err = m.FailoverOf(ctx, name, status.FailoverOrder{GroupsAhead: status.GroupsReread})
		}
		p.stopped = true
		isClaimed := !note.Has(st.Findings, rewind.FindingAhead) && !note.Has(st.Findings, status.FindingUnfinished)
		isMirrored := func(p status.PartitionStatus) bool { return !p.IsWritable() } // a failback has overtaken it
		if err != nil || !isJudged || !isClaimed || slices.ContainsFunc(st.Partitions, isMirrored) {
			return err
		}
		for _, m := range p.standby.Machines {
			if m.Serves() {
				m.Task(func() { p.check(m, st.Findings) })
			}
		}
		return nil
	})
}

// check is OffsetHasOutput: unless the failover says otherwise, the promoted logs have what the source had before
// the group committed the offset from which it continues. A group that is newer than the loss keeps its first commit.
func (p *processor) check(m *cluster.Machine, findings []note.Note) {
	offsets, code := m.Node.Groups().Offsets(m.Node.Context(), p.group)
	if code != 0 || len(offsets) == 0 || offsets[0].Offset == 0 || note.Has(findings, rewind.FindingNew) {
		return
	}
	var committed processed
	for _, c := range p.commits {
		if c.ends[0] <= offsets[0].Offset && (committed.ends == nil || c.ends[0] > committed.ends[0]) {
			committed = c
		}
	}
	if note.Has(findings, rewind.FindingSetBack) {
		p.w.k.Probe(probeSetBack)
	}
	for n, end := range committed.ends {
		made, isPromoted := p.standby.promotionOf(int32(n))
		if isPromoted && made.LogEnd < end {
			p.w.check.fail("OffsetHasOutput", "%s: group %s continues at %d, committed at %v, but partition %d was "+
				"promoted at %d and had %d records then", m.Name, p.group, offsets[0].Offset, committed.at, n, made.LogEnd, end)
		}
	}
}
