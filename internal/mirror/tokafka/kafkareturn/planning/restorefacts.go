package planning

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/applications"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// producerExpiryMs is Kafka's default of producer.id.expiration.ms.
const producerExpiryMs = types.Millis(24 * 60 * 60_000)

// applicationFacts is a restore's applications.Source.
type applicationFacts struct {
	plan    *restorePlanner
	present kafkastate.Groups
	since   types.Millis

	transactors kafkastate.Transactors
	// unlisted says why transactors may lack some, and unread why commits may.
	unlisted, unread error
	commits          writeback.Commits
	// read has the groups whose commits have been read.
	read map[string]bool
}

func (p *restorePlanner) readApplicationFacts(ctx context.Context, present kafkastate.Groups) *applicationFacts {
	p.progress.begin(stepCommits)
	longest := max(returnplan.LongestTransactionMs, types.Millis(p.env.Config.Transactions.MaxTimeoutMs)) // the source's is inherited
	f := &applicationFacts{plan: p, present: present, since: p.to.At - longest,
		transactors: kafkastate.Transactors{}, read: map[string]bool{}}
	f.unlisted = f.transactors.Read(ctx, p.kafka)
	if p.hasAdmin { // the mirror's user may be able to read more
		f.unlisted = cmp.Or(f.unlisted, f.transactors.Read(ctx, p.mirror))
	}
	return f
}

// mayHaveForgotten reports whether Kafka may no longer list a producer of the chosen time.
func (f *applicationFacts) mayHaveForgotten() bool {
	return f.plan.env.Node.Now()-f.since > producerExpiryMs
}

// Commits implements applications.Source.
func (f *applicationFacts) Commits(ctx context.Context, groups []string) []writeback.OffsetCommit {
	committers, listed := f.transactors[txnhistory.OffsetsTopic]
	if listed && len(committers) == 0 && f.unlisted == nil && !f.mayHaveForgotten() {
		return nil // no transaction has committed offsets, so the offsets topic need not be read
	}
	groups = slices.DeleteFunc(slices.Clone(groups), func(name string) bool { return f.read[name] })
	if len(groups) == 0 || f.unread != nil {
		return f.commits.List
	}
	commits, err := f.plan.readCommits(ctx, groups, f.since)
	for _, c := range commits.List { // they include other groups of the same partitions
		if !f.read[c.Group] {
			f.commits.List, groups = append(f.commits.List, c), append(groups, c.Group)
		}
	}
	for _, name := range groups {
		f.read[name] = true
	}
	f.unread, f.commits.Incomplete = err, f.commits.Incomplete || commits.Incomplete || err != nil
	return f.commits.List
}

// AllCommits implements applications.Source.
func (f *applicationFacts) AllCommits(ctx context.Context) []writeback.OffsetCommit {
	return f.Commits(ctx, f.present.All)
}

// Outputs implements applications.Source.
func (f *applicationFacts) Outputs(id types.ProducerID) (topics []string) {
	for name, producers := range f.transactors {
		if _, wrote := producers[id]; wrote && name != txnhistory.OffsetsTopic {
			topics = append(topics, name)
		}
	}
	return topics
}

// transactional lists the topics that have had transactions since the chosen time, sorted.
func (f *applicationFacts) transactional() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.transactors)), func(name string) bool {
		return name == txnhistory.OffsetsTopic || len(f.transactors.Since(name, f.since)) == 0
	})
}

// Topic implements applications.Source.
func (f *applicationFacts) Topic(ctx context.Context, name string) (applications.Topic, error) {
	p, names := f.plan, []string{name}
	t := applications.Topic{Name: name, Writers: writeback.TailWriters{Producers: f.transactors.Since(name, f.since)}}
	past, _, err := p.pastTopics(ctx, status.TimeText(p.to.At), names)
	if err != nil && !isInvalid(err) {
		return t, err
	}
	var then []meta.RestoredOffset
	for _, g := range past.Groups {
		for _, o := range g.Offsets {
			then = append(then, meta.RestoredOffset{Group: g.Of, Topic: o.Topic, Partition: o.Partition, Offset: o.Offset})
		}
	}
	t.Moved, t.Unrestorable = movedGroups(then, f.present.On(names))[name], err != nil || len(past.Topics) != 1
	if !t.Unrestorable && p.isUnchanged(ctx, past.Topics[0]) {
		t.Writers = writeback.TailWriters{}
	}
	return t, nil
}

// isUnchanged reports whether the source's topic is known to end where it did at the chosen time.
func (p *restorePlanner) isUnchanged(ctx context.Context, past status.RestoredTopic) bool {
	state, err := kafkastate.Read(ctx, p.kafka, kafkastate.Scope{Topics: []string{past.Of}})
	now := state.Topics[past.Of]
	return err == nil && localstate.IsSameTopic(p.image, past.TopicID, now.ID) &&
		slices.EqualFunc(past.Partitions, now.Ends, func(part status.RestoredPartition, end types.Offset) bool {
			return part.End == end
		})
}

// movedGroups returns, for each topic, the groups that have different offsets in two lists.
func movedGroups(then, now []meta.RestoredOffset) map[string][]string {
	differing := map[outcome.Position]types.Offset{}
	for _, o := range slices.Concat(then, now) {
		at := outcome.PositionOf(o)
		if other, found := differing[at]; found && other == o.Offset {
			delete(differing, at)
		} else {
			differing[at] = o.Offset
		}
	}
	moved := map[string][]string{}
	for at := range differing {
		if !slices.Contains(moved[at.Topic], at.Group) {
			moved[at.Topic] = append(moved[at.Topic], at.Group)
		}
	}
	return moved
}

// newerRecords describes the records that a restore removes from a topic.
type newerRecords struct {
	writers writeback.TailWriters
	// onlyHere counts the offsets of a deleted topic. unread says why some records could not be read.
	onlyHere int64
	unread   string
}

func (p *restorePlanner) surveyNewer(ctx context.Context) (map[string]newerRecords, error) {
	var parts []tasks.Part
	for _, t := range p.ret.Topics {
		var here, atSource types.TopicID
		partitions := 0
		if local, ok := p.image.TopicByName(t.Name); ok {
			here, partitions = local.ID, int(local.Record.Partitions)
		}
		if at := p.view.Topics[t.Name]; at != nil {
			atSource, partitions = at.ID, max(partitions, len(at.Partitions))
		}
		for n := range partitions {
			parts = append(parts, tasks.Part{TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, ID: here,
				Positions: []types.Offset{p.sharedWith(t, n, here), p.sharedWith(t, n, atSource)}})
		}
	}
	parts = append(parts, setAsideParts(ctx, p)...)
	slices.SortStableFunc(parts, func(a, b tasks.Part) int { return cmp.Compare(a.Topic, b.Topic) })
	task := tasks.Task{Kind: tasks.Writers, Kafka: tasks.ConnectionOf(p.ret), Parts: parts}
	p.progress.begin(stepComparing)
	report, err := p.leaders.Dispatch(ctx, p.rec.Name, task, p.progress.follow(task))
	topics := map[string]newerRecords{}
	for _, r := range report.Distinct() {
		t := topics[r.Topic]
		if r.Writers == nil {
			t.unread = cmp.Or(r.Error, "its task was interrupted")
		} else {
			t.writers.Add(*r.Writers)
		}
		t.onlyHere += r.OnlyHere
		topics[r.Topic] = t
	}
	return topics, err
}

// setAsideParts returns a part for each replica of the deleted topics' copies.
func setAsideParts(ctx context.Context, p *restorePlanner) []tasks.Part {
	parts, err := tasks.SetAsideParts(ctx, p.history, p.rec.Name, p.ret)
	if err != nil {
		p.draft.Notes.Add(note.Warning.Of("copies-unknown").Says("Cannot list all copies of deleted topics, so the replay "+
			"may lack the records that those got after the restored time: %s.", phrase.Brief(err.Error())))
	}
	for i, part := range parts {
		parts[i].Positions = []types.Offset{p.sharedWith(*p.ret.Topic(part.Topic), int(part.Partition), part.ID), 0}
	}
	return parts
}

// sharedWith returns the offset up to which a restored partition has the records of the topic with an id.
// The topic that the previous restore has created shares those that were restored.
func (p *restorePlanner) sharedWith(t meta.ReturnTopic, partition int, id types.TopicID) types.Offset {
	if id.IsZero() || partition >= len(t.Past.Ends) {
		return 0
	}
	if localstate.IsSameTopic(p.image, t.Past.OfID, id) {
		return t.Past.Ends[partition]
	}
	for _, last := range p.to.Replaced {
		if last.KafkaID == id && last.OfID == t.Past.OfID && !last.Renumber && partition < len(last.Ends) {
			return min(last.Ends[partition], t.Past.Ends[partition])
		}
	}
	return 0
}

// addOlderAtStandby finds the records of the standby's old copies below the restored logs, and whether the vaults can take them.
func (p *restorePlanner) addOlderAtStandby(ctx context.Context, facts outcome.Facts) error {
	measuring := tasks.Task{Kind: tasks.MeasureOlder, Kafka: tasks.ConnectionOf(p.ret)}
	for _, t := range p.ret.Topics {
		local, here := p.image.TopicByName(t.Name)
		if !p.to.Replace || !here || local.ID != t.Past.OfID {
			continue
		}
		for n, part := range tasks.PartsOf(t) {
			if start := t.Partitions[n].Trim; start > 0 {
				part.ID, part.Newer = local.ID, &tasks.Newer{End: start}
				measuring.Parts = append(measuring.Parts, part)
			}
		}
	}
	if len(measuring.Parts) == 0 {
		return nil
	}
	found, err := p.leaders.Dispatch(ctx, p.rec.Name, measuring, nil)
	need := map[types.BrokerID]int64{}
	for _, r := range found.Results {
		if r.Survey == nil {
			p.draft.Notes.AddFor(note.Warning.Of("older-unknown").Says("Cannot tell whether the standby has older records than the "+
				"restore. Any go to the vault, for"), r.Topic)
			continue
		}
		t, log := p.ret.Topic(r.Topic), facts.Logs[r.TopicPartition]
		log.OnlyAtStandby = int64(max(0, t.Partitions[r.Partition].Trim-r.Survey.Start))
		log.Unsaved = outcome.Accepted(p.ret.Accepted).Has(outcome.StandbyRecords, t.Name)
		if rec, _ := p.image.Partition(t.Past.OfID, r.Partition); rec != nil && !log.Unsaved {
			for _, replica := range rec.Replicas {
				need[replica] += r.Survey.LogBytes
				room, limited := found.VaultRoom[replica]
				log.Unsaved = log.Unsaved || limited && need[replica] > room
			}
		}
		facts.Logs[r.TopicPartition] = log
	}
	return err
}
