package planning

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/protocol/source"
)

// changes is what people have done here since the failover, and a copy of the records does not give Kafka.
// A plan carries it only with meta.CarryChanges, which a preview recommends.
type changes struct {
	// recreated are the topics whose predecessors Kafka has, sorted.
	recreated []string
	// starts has the log starts that Kafka would have by now, where it has lower ones.
	starts map[types.TopicPartition]types.Offset
	// rebuilds says, by topic, why only a rebuild gives the right result.
	rebuilds map[string]string
	// kept counts, by topic, the offsets of deleted records that the chosen mode leaves at Kafka.
	kept map[string]int64
	// offsets are the group offsets that Kafka is to lose, also with rebuilt topics, sorted.
	offsets []meta.RestoredOffset
	// acls and quotas are set if some that were changed here differ at Kafka.
	acls, quotas bool
	// left names what the plan does not carry, and recommended has the kinds with which it would.
	left, recommended []string
	// room has the bytes that each broker's vault and disk can take besides the returned topics' entries.
	room map[types.BrokerID]int64
}

var (
	noteDeletesTopics = note.Outcome.Of(returnapi.Deletes + "topics").
				Says("It saves in the vault and DELETES at Kafka these topics, which were deleted here")
	noteDeletesGroups = note.Outcome.Of(returnapi.Deletes + "groups").
				Says("It DELETES at Kafka these groups, which were deleted here")
	noteDeletesOffsets = note.Outcome.Of(returnapi.Deletes + "offsets").
				Says("It DELETES at Kafka the offsets that were deleted here of")
	noteRemovesACLs = note.Outcome.Of(returnapi.Deletes + "acls").
			Says("It REMOVES at Kafka these ACLs, which were removed here")
	noteRemovesQuotas = note.Outcome.Of(returnapi.Deletes + "quotas").
				Says("It REMOVES at Kafka these quotas, which were removed here")
	noteChangesLeft = warning(returnapi.ChangesLeft, "Without --carry changes, Kafka does NOT get these changes that were made here")
)

func (c *changes) leave(what string) {
	c.left = append(c.left, what)
	c.recommend(meta.CarryChanges)
}

func (c *changes) recommend(kind string) {
	if !slices.Contains(c.recommended, kind) {
		c.recommended = append(c.recommended, kind)
	}
}

func (c *changes) needsRebuild(topic, why string) {
	if c.rebuilds == nil {
		c.rebuilds = map[string]string{}
	}
	c.rebuilds[topic] = why
}

func (c *changes) keepsDeleted(topic string, offsets types.Offset) {
	if c.kept == nil {
		c.kept = map[string]int64{}
	}
	c.kept[topic] += int64(offsets)
}

// drops reports whether one of Kafka's group offsets must not be kept.
func (c *changes) drops(o meta.RestoredOffset, t *meta.ReturnTopic) bool {
	_, deleted := slices.BinarySearchFunc(c.offsets, o, planrecord.CompareOffsets)
	return deleted || t.Mode == meta.ModeRebuild && planrecord.Has(c.recreated, o.Topic)
}

// planChanges plans the deletion of topics, groups and offsets, and finds out whether ACLs or quotas have changed.
func (p *planner) planChanges(ctx context.Context) error {
	if p.early {
		return nil
	}
	for _, step := range []func(context.Context) error{
		p.planDeletedTopics, p.planDeletedGroups, p.findChangedACLs, p.findChangedQuotas,
	} {
		switch err := step(ctx); {
		case err == nil:
		case ctx.Err() != nil:
			return err
		case p.carries(meta.CarryChanges):
			p.notes.Add(blocker("changes-unknown", "Cannot compare the changes since the failover with Kafka: %v.", err))
		default: // a plan without them does not depend on that
			p.changes.leave("those that could not be compared with Kafka")
		}
	}
	if p.rec.CurrentStay().Incomplete && !p.carries(meta.CarryChanges) {
		p.changes.leave("more changes than could be recorded")
	}
	if running, needed := deletions.Savers(p.image); len(running) < needed && len(deletions.ToSave(p.ret)) > 0 {
		p.notes.Add(blocker("nodes-down", "%d of this cluster's nodes must save what is deleted at Kafka. Start them.", needed))
	}
	p.checkRoomForDeleted(ctx)
	p.warnOfStages()
	p.notes.AddFor(noteChangesLeft, p.changes.left...)
	p.ret.Notes = append(p.ret.Notes, noteChangesLeft.Naming(p.changes.left...)...)
	return nil
}

// warnOfStages names the topics that stay writable here although the return ends the recording of changes.
func (p *planner) warnOfStages() {
	if p.rec.Want != meta.WantStopped || len(p.request.Topics) == 0 {
		return
	}
	writable, _, _ := localstate.Returnable(p.image, p.rec)
	p.notes.AddFor(warning("staged", "Afterwards, ACLs, quotas, groups and topics that you change or delete here are not "+
		"carried to Kafka, and the mirror can bring them back. Make such changes on both clusters until you have returned"),
		slices.DeleteFunc(writable, func(name string) bool { return planrecord.Has(p.topics, name) })...)
}

// noteRoom takes the vault's room and the free disk space of the brokers that have reported them.
func (c *changes) noteRoom(reserved map[types.BrokerID]int64, limits ...map[types.BrokerID]int64) {
	c.room = map[types.BrokerID]int64{}
	for _, limit := range limits {
		for broker, free := range limit {
			free = max(0, free-reserved[broker])
			if other, known := c.room[broker]; !known || free < other {
				c.room[broker] = free
			}
		}
	}
}

// checkRoomForDeleted keeps the saving of deleted records from filling a disk of the cluster that serves the clients.
func (p *planner) checkRoomForDeleted(ctx context.Context) {
	if len(deletions.ToSave(p.ret)) == 0 {
		return
	}
	tiered, err := deletions.Tiered(ctx, p.kafka, p.ret)
	if err == nil && len(tiered) > 0 {
		p.notes.Add(blocker("vault-full", "The records to delete at Kafka are first saved here, and those in tiered storage "+
			"may not fit. Delete them at Kafka yourself: %s.", phrase.Names(tiered)))
		return
	}
	need, failed := deletions.BytesPerSaver(ctx, p.kafka, p.image, p.ret)
	err = errors.Join(err, failed)
	if err != nil {
		p.notes.Add(warning("deleted-size", "The records to delete at Kafka are first saved here, "+
			"and their size is unknown: %v. Check that the nodes have room for them.", err))
		return
	}
	for _, broker := range slices.Sorted(maps.Keys(p.changes.room)) {
		if room := p.changes.room[broker]; need > room {
			p.notes.Add(blocker("vault-full", "Saving the records to delete at Kafka takes up to %s on a node, and broker %d "+
				"has room for %s. Make room, or delete those topics and records at Kafka yourself.",
				phrase.Bytes(need), broker, phrase.Bytes(room)))
			return
		}
	}
}

func (p *planner) planDeletedTopics(ctx context.Context) error {
	topics, hidden, err := deletions.Topics(ctx, p.kafka, p.image, p.rec)
	names := slices.Concat(deletions.Names(topics), hidden)
	if err != nil || len(names) == 0 {
		return err
	}
	if !p.carries(meta.CarryChanges) {
		for _, name := range names {
			p.changes.leave("the deletion of topic " + name)
		}
		return nil
	}
	access, err := p.kafka.TopicAccess(ctx, names)
	if err != nil {
		return err
	}
	maps.Copy(p.access, access)
	for _, name := range names {
		p.require(name, acl.Read)
		p.require(name, acl.Delete)
	}
	p.ret.Deletions.Topics = topics
	p.notes.AddFor(noteDeletesTopics, names...)
	p.notes.AddFor(blocker("offline-replicas", "Start Kafka's brokers first, because replicas of these partitions "+
		"are offline and their topics cannot be deleted safely"), kafkastate.OfflineReplicas(names, access)...)
	return p.blockIfRejected(p.rehearsal().CheckDeletion(ctx, p.view.Controller))
}

// findDeletedGroups also covers the writable topics that the return leaves here, because it ends the stay.
func (p *planner) findDeletedGroups(ctx context.Context) (found deletions.Groups, err error) {
	search := deletions.GroupSearch{Deleted: p.rec.CurrentStay().Offsets, Here: p.moving}
	for _, name := range p.changes.recreated {
		if p.ret.Topic(name).Mode != meta.ModeRebuild {
			search.Recreated = append(search.Recreated, name)
		}
	}
	if len(search.Deleted)+len(search.Recreated) == 0 {
		return found, nil
	}
	filter, err := mirrorconfig.NewFilter(p.rec)
	if err != nil {
		return found, err
	}
	search.Selects = filter.Group
	search.Topics, _, err = localstate.Returnable(p.image, p.rec)
	if err == nil && len(search.Topics) > len(p.topics) {
		search.Here, err = p.leaders.FindGroups(ctx, p.rec, p.kafka, search.Topics)
	}
	if err != nil {
		return found, err
	}
	return search.Find(ctx, p.kafka)
}

func (p *planner) planDeletedGroups(ctx context.Context) error {
	found, err := p.findDeletedGroups(ctx)
	if err != nil {
		return err
	}
	if !p.carries(meta.CarryChanges) {
		for _, name := range deletions.GroupsOf(meta.Deletions{Offsets: found.Offsets, Groups: found.Deleted}) {
			p.changes.leave("the deletion of group " + name + " or of its offsets")
		}
		return nil
	}
	p.changes.offsets = found.Offsets
	p.ret.Deletions.Groups = found.Deleted
	for _, o := range found.Offsets {
		if t := p.ret.Topic(o.Topic); t == nil || t.Mode != meta.ModeRebuild { // a rebuild deletes it with the topic
			p.ret.Deletions.Offsets = append(p.ret.Deletions.Offsets, o)
		}
		if !planrecord.Has(found.Deleted, o.Group) {
			p.notes.AddFor(noteDeletesOffsets, o.Group+" on "+o.Topic)
		}
	}
	p.notes.AddFor(noteDeletesGroups, found.Deleted...)
	groups := deletions.GroupsOf(p.ret.Deletions)
	denied, err := p.kafka.UndeletableGroups(ctx, groups)
	for _, name := range denied {
		p.notes.AddFor(p.denied(acl.Delete, "groups"), name)
		p.needed.add(onGroup(name), acl.Delete)
	}
	p.waitForMembers(slices.DeleteFunc(groups, func(name string) bool {
		return !found.Active[name] || planrecord.Has(p.moving.Names, name)
	}))
	return err
}

// changedACLs returns the ACLs within the mirror's filter that have been added or removed here.
func (p *planner) changedACLs() (map[acl.Binding]bool, error) {
	filter, err := p.aclFilter()
	if err != nil {
		return nil, err
	}
	changed := map[acl.Binding]bool{}
	for _, b := range p.rec.CurrentStay().ACLs {
		if filter.Copies(b) {
			changed[b] = true
		}
	}
	return changed, nil
}

func (p *planner) findChangedACLs(ctx context.Context) error {
	changed, err := p.changedACLs()
	if err != nil || len(changed) == 0 {
		return err
	}
	present, err := kafkaaccess.ACLs(ctx, p.kafka, p.sourceFence())
	code := source.CodeOf(err)
	if code == errcode.SecurityDisabled {
		return nil
	}
	if err != nil && code != errcode.ClusterAuthorizationFailed {
		return err
	}
	for _, b := range slices.SortedFunc(maps.Keys(changed), acl.Compare) {
		here := p.image.ACLs().Has(b)
		if err == nil && here == present[b] || here && p.carries(meta.CarryACLs) {
			continue
		}
		p.changes.acls = true
		switch {
		case !p.carries(meta.CarryChanges) && here:
			p.changes.leave("the new ACL " + b.String())
		case !p.carries(meta.CarryChanges):
			p.changes.leave("the removal of the ACL " + b.String())
		case !here:
			p.ret.Deletions.ACLs = append(p.ret.Deletions.ACLs, b)
			p.notes.AddFor(noteRemovesACLs, b.String())
		}
	}
	return nil
}

// changedQuotas returns the present values of the quotas that have been changed here. A removed one is empty.
func (p *planner) changedQuotas() map[meta.QuotaKey]string {
	changed := map[meta.QuotaKey]string{}
	for _, k := range p.rec.CurrentStay().Quotas {
		changed[k] = p.image.ConfigsOf(meta.Entity{User: k.User, Client: k.Client})[k.Key]
	}
	return changed
}

func (p *planner) findChangedQuotas(ctx context.Context) error {
	changed := p.changedQuotas()
	if len(changed) == 0 {
		return nil
	}
	present, err := kafkaaccess.Quotas(ctx, p.kafka)
	if err != nil && source.CodeOf(err) != errcode.ClusterAuthorizationFailed {
		return err
	}
	for _, k := range slices.SortedFunc(maps.Keys(changed), meta.CompareQuotaKeys) {
		if err == nil && changed[k] == present[k] || changed[k] != "" && p.carries(meta.CarryQuotas) {
			continue
		}
		p.changes.quotas = true
		if !p.carries(meta.CarryChanges) {
			p.changes.leave("the change of the quota " + k.String())
		} else if changed[k] == "" {
			p.notes.AddFor(noteRemovesQuotas, k.String())
		}
	}
	return nil
}

// deletionChanges returns the part of a plan's difference that the two states do not show.
func (p *planner) deletionChanges() []outcome.Change {
	list := outcome.DeletionChanges(p.ret, p.changes.offsets)
	for _, topic := range slices.Sorted(maps.Keys(p.changes.kept)) {
		list = append(list, outcome.KeepsDeleted(topic, p.changes.kept[topic]))
	}
	if p.rec.CurrentStay().Incomplete && p.carries(meta.CarryChanges) {
		list = append(list, outcome.Change{Kind: outcome.KindDeletion, Harm: outcome.UnrecordedChanges, Text: fmt.Sprintf(
			"Kafka does not get all changes, because only %d of each kind are recorded", meta.StayEntriesMax)})
	}
	return list
}
