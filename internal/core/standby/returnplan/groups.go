package returnplan

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// planGroups checks that Kafka can take the offsets of the groups that move.
func planGroups(p *Planning) {
	d, groups := p.Draft, p.Facts.Groups
	p.Draft.RequireGroups(acl.Read, groups.Names)
	p.Shown.Groups = groups.Names
	d.CheckGroupTypes(groups.Groups, groups.ServesShares)
	d.Notes.AddFor(Blocker("group-type", "Kafka does not serve streams groups. Use Kafka 4.2 or later with the feature "+
		"streams.version, or first start these applications here with group.protocol=classic"), groups.UnservedStreams...)
	d.Notes.AddFor(Blocker("group-type", "Kafka would reject these Streams applications, because their topology has changed. "+
		"Delete their groups there with kafka-streams-groups.sh, but not their internal topics"), groups.ChangedStreams...)
	d.SetGroupSettings(groups.Settings, groups.Shares)
	if d.Return.MoveClients {
		explainMemberships(p)
	} else {
		p.waitForMembers(groups.ActiveAtKafka)
		d.Notes.AddFor(NoteStopGroups.Explains("The copy starts now, "+
			"but without --move-clients the cutover waits until you stop the consumers of"), groups.ActiveHere...)
	}
	d.Notes.AddFor(findings.GroupsStay, groups.Filtered...)
	d.Notes.AddFor(findings.OffsetExpiry, groups.Expiring...)
}

// CheckGroupTypes blocks if Kafka cannot take the groups' offsets. A share group's start offsets move like committed
// offsets, but Kafka reads and writes them with other requests.
func (d *Draft) CheckGroupTypes(groups planrecord.Groups, servesShares bool) {
	for _, name := range groups.Names {
		isShare, isShareAtKafka := planrecord.Has(groups.Shares, name), planrecord.Has(groups.SharesAtKafka, name)
		switch {
		case !isShare && isShareAtKafka:
			d.Notes.AddFor(Blocker("group-type", "Kafka has share groups of these names, which cannot take a consumer "+
				"group's offsets. Delete them there with kafka-share-groups.sh, or leave the groups out"), name)
		case isShare && !isShareAtKafka && planrecord.Has(groups.AtKafka, name):
			d.Notes.AddFor(Blocker("group-type", "Kafka has consumer groups of these names, which cannot take a share "+
				"group's offsets. Delete them there with kafka-consumer-groups.sh, or leave the groups out"), name)
		}
	}
	if servesShares {
		d.Notes.AddFor(noteShareGroups, groups.Shares...)
		return
	}
	d.Notes.AddFor(Blocker("no-share-groups",
		"Kafka does not serve share groups. Use Kafka 4.2 or later with the feature share.version, "+
			"or leave these groups out with `tidemark mirror alter %s --groups RE`", d.Mirror.Name), groups.Shares...)
}

// SetGroupSettings gives groups their configs at Kafka. It blocks if that fails for one of the sorted list required.
func (d *Draft) SetGroupSettings(settings GroupSettings, required []string) {
	d.Return.GroupSettings = settings.Changes
	for _, name := range slices.Sorted(maps.Keys(settings.Rejected)) {
		switch failure := settings.Rejected[name]; {
		case !planrecord.Has(required, name):
			d.Notes.AddFor(findings.SettingsStay, name)
		case failure.Is(errcode.GroupAuthorizationFailed):
			d.Deny(acl.AlterConfigs, OnGroup(name), "share groups, to compare and set their settings")
		default:
			d.Notes.Add(Blocker("share-settings", "%s.", findings.RejectedSettings(errors.New(failure.Text))))
		}
	}
}

// count counts the committed records in ranges of a partition.
func (p *Planning) count(tp types.TopicPartition, ranges ...writeback.Range) (sum writeback.Count) {
	for _, r := range ranges {
		sum.Records += Ask(p.Draft, p.Facts.Known.Counts, CountQuestion{TopicPartition: tp, Range: r}).Records
	}
	return sum
}

// effectsStored bounds the group effects in a return's record.
const effectsStored = 500

// planGroupEffects counts the records that each group skips or repeats.
func planGroupEffects(p *Planning) {
	if slices.ContainsFunc(p.Topics, func(t *TopicDraft) bool { return t.Target.Failure != nil }) {
		return
	}
	d, effects := p.Draft, findEffects(p)
	slices.SortFunc(effects, func(a, b meta.GroupEffect) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	p.Shown.GroupEffects = effects
	d.Notes.Add(note.Detail.Of("group-effects").For(effectLines(effects, p.Shown.Topics)...)...)
	d.Return.GroupEffects = effects[:min(len(effects), effectsStored)]
	if len(d.Return.GroupEffects) < len(effects) {
		d.Notes.Add(Detail("effects-unstored", "The return cannot store all of the groups' present offsets at Kafka. "+
			"Keep the output of --dry-run -o json."))
	}
}

// findEffects lists the group offsets that skip or repeat records, or whose value at Kafka shows how much of a tail was
// read. It leaves out recreated topics, whose old records are not for the groups to read, and those without a mode.
func findEffects(p *Planning) (effects []meta.GroupEffect) {
	atKafka := map[outcome.Position]types.Offset{}
	for _, o := range p.state().Offsets {
		atKafka[outcome.PositionOf(o)] = o.Offset
	}
	for _, g := range p.Facts.Groups.Moving {
		for _, o := range g.Offsets {
			t, n, position := p.TopicDraft(o.Topic), int(o.Partition), outcome.Position{Group: g.Name, TopicPartition: o.TopicPartition}
			if n >= len(t.Surveys) || t.IsRecreated || t.Plan.Mode == "" {
				continue
			}
			old, isAtKafka := atKafka[position]
			if !isAtKafka {
				old = types.NoOffset
			}
			delete(atKafka, position)
			s := t.Surveys[n]
			if g.Active { // it keeps reading until the cutover
				o.Offset = max(o.Offset, s.End)
			}
			skipped, repeated := writeback.GroupRanges(t.Plan.Mode, s, t.Plan.ForConsumers(n), o.Offset, old)
			read := min(old, s.KafkaEnd)
			if t.Plan.Mode == meta.ModeAppend && o.Offset < s.Shared() { // it reads the tail in its place too
				read = s.KafkaEnd
			}
			if deliversWholeTail(t.Plan) && read > s.Tail {
				repeated = append(repeated, writeback.Range{From: s.Tail, To: read})
			}
			skipped, repeated = withoutDeleted(skipped, t.Plan, n), withoutDeleted(repeated, t.Plan, n)
			if len(skipped)+len(repeated) > 0 || old >= 0 && s.TailRecords > 0 {
				effects = append(effects, meta.GroupEffect{
					Group: g.Name, Topic: o.Topic, Partition: o.Partition, KafkaOffset: old,
					Skips: p.count(o.TopicPartition, skipped...).Records, Repeats: p.count(o.TopicPartition, repeated...).Records,
				})
			}
		}
	}
	for at, offset := range atKafka {
		t := p.TopicDraft(at.Topic)
		effect := meta.GroupEffect{Group: at.Group, Topic: at.Topic, Partition: at.Partition, KafkaOffset: offset}
		if t.Plan.Mode == meta.ModeAppend && deliversWholeTail(t.Plan) && int(at.Partition) < len(t.Surveys) {
			effect.Repeats = t.Surveys[at.Partition].TailRecords // it keeps its offset, so it gets the original and the copy
		}
		if (meta.RemovesTail(t.Plan.Mode) || effect.Repeats > 0) && !t.IsRecreated {
			effects = append(effects, effect)
		}
	}
	return effects
}

func deliversWholeTail(t *meta.ReturnTopic) bool {
	return t.Deliver && t.Replay.Scope == meta.ReplayAll
}

// withoutDeleted removes from a group's ranges the records that the plan deletes because they were deleted here.
func withoutDeleted(ranges []writeback.Range, t *meta.ReturnTopic, partition int) (left []writeback.Range) {
	if t.DropsTail(partition) {
		return nil
	}
	for _, r := range ranges {
		if !r.Local {
			r.From = max(r.From, t.Partitions[partition].Start)
		}
		if r.From < r.To {
			left = append(left, r)
		}
	}
	return left
}
