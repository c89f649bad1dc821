package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// effectsStored bounds the group effects in the return's record.
const effectsStored = 500

// settledGroups finds the groups, and rides out a coordinator's move.
func (p *planner) settledGroups(ctx context.Context) (groups tasks.GroupSet, err error) {
	err = halts.Await(ctx, func() (err error) {
		groups, err = p.leaders.FindGroups(ctx, p.rec, p.kafka, p.topics)
		return err
	})
	return groups, err
}

func (p *planner) planGroups(ctx context.Context) error {
	groups, err := p.settledGroups(ctx)
	if err != nil {
		return err
	}
	if err := p.requireGroups(ctx, groups.Names); err != nil {
		return err
	}
	p.shown.Groups, p.moving = groups.Names, groups
	if _, err := p.checkGroupTypes(ctx, groups.Names, groups.Shares, groups.AtKafka, groups.SharesAtKafka); err != nil {
		return err
	}
	configs, err := tasks.ReturnedShareConfigs(ctx, p.kafka, p.image, p.rec, groups, nil)
	if err != nil {
		return err
	}
	if err := p.planGroupSettings(ctx, configs, groups.Shares); err != nil {
		return err
	}
	if p.ret.MoveClients {
		p.explainMemberships(groups)
	} else {
		p.waitForMembers(groups.ActiveAtKafka)
		p.notes.AddFor(noteStopGroups.Explains("The copy starts now, "+
			"but without --move-clients the cutover waits until you stop the consumers of"), groups.ActiveHere...)
	}
	p.notes.AddFor(warning("groups-stay",
		"These groups are outside the mirror's filter, so their offsets stay here"), groups.Filtered...)
	p.notes.AddFor(findings.OffsetExpiry, groups.Expiring...)
	if err := p.checkPendingOffsets(ctx, groups); err != nil {
		return err
	}
	p.planReplays(ctx, groups)
	return p.planGroupEffects(ctx, groups)
}

// tally counts the committed records of many ranges with one task.
type tally struct {
	ranges map[types.TopicPartition][]writeback.Range
	counts map[types.TopicPartition][]writeback.Count
}

func (t *tally) add(tp types.TopicPartition, ranges ...writeback.Range) {
	for _, r := range ranges {
		if !slices.Contains(t.ranges[tp], r) {
			t.ranges[tp] = append(t.ranges[tp], r)
		}
	}
}

func (t *tally) sum(tp types.TopicPartition, ranges ...writeback.Range) (sum writeback.Count) {
	for _, r := range ranges {
		c := t.counts[tp][slices.Index(t.ranges[tp], r)]
		sum.Records, sum.Transactional = sum.Records+c.Records, sum.Transactional+c.Transactional
	}
	return sum
}

func (p *planner) runTally(ctx context.Context, t *tally) error {
	counting := tasks.Task{Kind: tasks.Count, Kafka: p.connection()}
	for _, tp := range slices.SortedFunc(maps.Keys(t.ranges), host.ComparePartitions) {
		counting.Parts = append(counting.Parts, tasks.Part{
			TopicPartition: tp, ID: p.ret.Topic(tp.Topic).ID, Ranges: t.ranges[tp],
		})
	}
	return halts.Await(ctx, func() error {
		found, err := p.leaders.Dispatch(ctx, p.rec.Name, counting, nil)
		err = cmp.Or(err, found.Failure())
		for _, r := range found.Results {
			if t.counts[r.TopicPartition] = r.Counts; err == nil && len(r.Counts) != len(t.ranges[r.TopicPartition]) {
				err = halts.Outdatedf("broker %d runs an older Tidemark; finish the rolling upgrade first", r.Broker)
			}
		}
		return err
	})
}

// move is a group's change of position on one partition.
type move struct {
	types.TopicPartition
	group             string
	old               types.Offset
	skipped, repeated []writeback.Range
}

// planGroupEffects counts the records that each group skips or repeats.
func (p *planner) planGroupEffects(ctx context.Context, groups tasks.GroupSet) error {
	moves, err := p.findMoves(ctx, groups)
	if err != nil {
		return err
	}
	t := &tally{ranges: map[types.TopicPartition][]writeback.Range{}, counts: map[types.TopicPartition][]writeback.Count{}}
	for _, m := range moves {
		t.add(m.TopicPartition, slices.Concat(m.skipped, m.repeated)...)
	}
	tails := map[types.TopicPartition]writeback.Range{}
	for _, topic := range p.ret.Topics {
		for n, s := range p.surveys[topic.Name] {
			if tp := (types.TopicPartition{Topic: topic.Name, Partition: int32(n)}); s.TailRecords > 0 &&
				topic.Mode != meta.ModeRebuild && !topic.DropsTail(n) {
				tails[tp] = writeback.Range{From: s.Tail, To: s.KafkaEnd}
				t.add(tp, tails[tp])
			}
		}
	}
	if err := p.runTally(ctx, t); err != nil {
		return err
	}
	for _, m := range moves {
		p.shown.GroupEffects = append(p.shown.GroupEffects, meta.GroupEffect{Group: m.group, Topic: m.Topic, Partition: m.Partition, KafkaOffset: m.old,
			Skips: t.sum(m.TopicPartition, m.skipped...).Records, Repeats: t.sum(m.TopicPartition, m.repeated...).Records})
	}
	slices.SortFunc(p.shown.GroupEffects, func(a, b meta.GroupEffect) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	p.notes.Add(note.Detail.Of("group-effects").For(effectLines(p.shown.GroupEffects, p.shown.Topics)...)...)
	p.storeEffects()
	output := map[string]int64{}
	for tp, r := range tails {
		output[tp.Topic] += t.sum(tp, r).Transactional
	}
	var lines, doubled []string
	for _, topic := range p.topics {
		if output[topic] > 0 {
			doubled = append(doubled, topic)
			lines = append(lines, fmt.Sprintf("Kafka's %s has %d unmirrored records of committed transactions. "+
				"Exactly-once applications may have written them again here; with append, both stay.", topic, output[topic]))
		}
	}
	p.notes.Add(noteDoubledOutput.About(doubled...).For(findings.FirstLines(lines,
		"So do %d more topics.")...)...)
	return nil
}

func (p *planner) storeEffects() {
	effects := p.shown.GroupEffects
	if localstate.StoresSafeguards(p.image) {
		p.ret.GroupEffects = effectsToStore(p.ret, effects, effectsStored)
	}
	if len(p.ret.GroupEffects) < len(effects) {
		p.notes.Add(detail("effects-unstored", "The return cannot store all of the groups' present offsets at Kafka. "+
			"Keep the output of --dry-run -o json."))
	}
}

// findMoves lists the group offsets that skip or repeat records, or whose value at Kafka shows
// how much of a tail was read.
func (p *planner) findMoves(ctx context.Context, groups tasks.GroupSet) (moves []move, err error) {
	asked := groups.AtKafka // asking for any other group could create Kafka's offsets topic
	if len(p.request.Rebuild) == 0 {
		asked = slices.DeleteFunc(slices.Clone(asked), func(g string) bool {
			_, moving := slices.BinarySearch(groups.Names, g)
			return !moving
		})
	}
	old := kafkastate.FetchPositions(ctx, p.kafka, asked, groups.SharesAtKafka, p.topics)
	for _, g := range groups.Moving {
		if err := old[g.Name].Err; err != nil && source.CodeOf(err) != source.CodeGroupAuthorizationFailed {
			return nil, err
		}
		for _, o := range g.Offsets {
			t, m := p.ret.Topic(o.Topic), move{TopicPartition: o.TopicPartition, group: g.Name, old: types.NoOffset}
			if int(o.Partition) >= len(t.Partitions) {
				continue
			}
			if at, ok := old[g.Name].Offsets[o.TopicPartition]; ok {
				m.old = at.Offset
				delete(old[g.Name].Offsets, o.TopicPartition)
			}
			s := p.surveys[o.Topic][o.Partition]
			if g.Active { // it keeps reading until the cutover
				o.Offset = max(o.Offset, s.End)
			}
			m.skipped, m.repeated = writeback.GroupRanges(t.Mode, s, t.Partitions[o.Partition], o.Offset, m.old)
			m.skipped = withoutDeleted(m.skipped, t, int(o.Partition))
			m.repeated = withoutDeleted(m.repeated, t, int(o.Partition))
			if planrecord.Has(p.changes.recreated, o.Topic) { // the old topic's records are not for this group to read
				continue
			}
			if len(m.skipped)+len(m.repeated) > 0 || m.old >= 0 && s.TailRecords > 0 {
				moves = append(moves, m)
			}
		}
	}
	for _, name := range asked {
		for tp, at := range old[name].Offsets {
			if t := p.ret.Topic(tp.Topic); t != nil && t.Mode == meta.ModeRebuild && !planrecord.Has(p.changes.recreated, t.Name) {
				moves = append(moves, move{TopicPartition: tp, group: name, old: at.Offset})
			}
		}
	}
	return moves, nil
}
