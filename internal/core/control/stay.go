package control

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// RecordChanges adds deleted offsets, and changed ACLs, quotas, users and configs, to the stay of each mirror that
// has been failed over.
func RecordChanges(image *meta.Image, changes meta.Stay, me Me) (plans []meta.Plan, err error) {
	for e := range image.Mirrors() {
		if !image.IsStaying(e.Record) {
			continue
		}
		old := e.Record.CurrentStay()
		stay := openStay(image, e.Record)
		stay.Offsets = addBounded(stay.Offsets, changes.Offsets, &stay.Incomplete)
		stay.ACLs = addBounded(stay.ACLs, changes.ACLs, &stay.Incomplete)
		stay.Quotas = addBounded(stay.Quotas, changes.Quotas, &stay.Incomplete)
		stay.Defaults = addBounded(stay.Defaults, changes.Defaults, &stay.Incomplete)
		stay.GroupConfigs = addBounded(stay.GroupConfigs, changes.GroupConfigs, &stay.Incomplete)
		stay.Users = addBounded(stay.Users, changes.Users, &stay.Incomplete)
		lengthened := slices.DeleteFunc(slices.Clone(changes.Lengthened), func(id types.TopicID) bool {
			return !slices.Contains(stay.Shortened, id)
		})
		stay.Lengthened = addBounded(stay.Lengthened, lengthened, &stay.Incomplete)
		stay.Shortened = addBounded(stay.Shortened, changes.Shortened, &stay.Incomplete)
		repeatsOffsets := len(changes.Offsets) > 0 && len(stay.Offsets) == len(old.Offsets)
		if (repeatsOffsets || len(lengthened) > 0) && e.Record.Return.Active() {
			stay.Repeats++
		}
		if countChanges(stay) == countChanges(old) && stay.Incomplete == old.Incomplete {
			continue
		}
		update, err := storeStay(image, *e.Record, stay, me)
		if err != nil {
			return nil, err
		}
		plans = append(plans, update...)
	}
	return plans, nil
}

// FirstStay lists the ACLs and quotas of a cluster that has been the primary since before it had a mirror, so that
// they follow the source after a failback.
func FirstStay(image *meta.Image) *meta.Stay {
	var own, stay meta.Stay
	for e := range image.ACLs().All() {
		if e.Record.Mirror == "" {
			own.ACLs = append(own.ACLs, e.Record.Binding())
		}
	}
	for e := range image.EntityConfigs() {
		if e.Record.Mirror != "" || e.ID.Group != "" {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(e.Record.Configs)) {
			own.Quotas = append(own.Quotas, meta.QuotaKey{User: e.ID.User, Client: e.ID.Client, Key: key})
		}
	}
	stay.ACLs = addBounded(nil, own.ACLs, &stay.Incomplete)
	stay.Quotas = addBounded(nil, own.Quotas, &stay.Incomplete)
	return &stay
}

func countChanges(s meta.Stay) int {
	return len(s.Offsets) + len(s.ACLs) + len(s.Quotas) + len(s.Defaults) + len(s.GroupConfigs) + len(s.Users) +
		len(s.Shortened) + len(s.Lengthened) + s.Repeats
}

// ChangeCredentialsOnRequest is ChangeCredentials for a client. During a stay it records the change, and keeps the salted
// passwords for the return.
func ChangeCredentialsOnRequest(image *meta.Image, change CredentialChange, me Me) ([]meta.Plan, error) {
	keeps := false
	for e := range image.Mirrors() {
		keeps = keeps || image.IsStaying(e.Record)
	}
	changed := meta.Stay{Users: slices.Clone(change.Delete)}
	change.Set = slices.Clone(change.Set)
	for i, r := range change.Set {
		if !keeps {
			change.Set[i].SaltedPassword = nil
		} else if len(r.SaltedPassword) > 0 {
			changed.Users = append(changed.Users, r.ID())
		}
	}
	plan, err := ChangeCredentials(image, change, me)
	if err != nil {
		return nil, err
	}
	record, err := RecordChanges(image, changed, me)
	return append(record, plan), err
}

// StayAfterReturn returns a mirror's stay once Kafka is the primary of a return's topics. If others remain here, it
// continues without the changes that the return has dealt with.
func StayAfterReturn(rec *meta.MirrorRecord, remaining []types.TopicID) *meta.Stay {
	if len(remaining) > 0 {
		stay := rec.CurrentStay()
		return &meta.Stay{
			StartID: stay.StartID, Topics: stay.Topics, Defaults: stay.Defaults, Remaining: remaining,
			Shortened: stay.Shortened, Lengthened: stay.Lengthened,
		}
	}
	if rec.Stay == nil || len(rec.Stay.Remaining) == 0 { // it ends with the mirror's next generation
		return rec.Stay
	}
	ended := *rec.Stay
	ended.StartID, ended.Remaining = "", nil
	return &ended
}

// DeleteTopicOnRequest is DeleteTopic for a client. If Kafka has the topic too, the same transaction
// records the deletion for a return.
func DeleteTopicOnRequest(image *meta.Image, topic *meta.Topic, me Me) ([]meta.Plan, error) {
	deletion, err := DeleteTopic(image, topic.ID, me)
	if err != nil {
		return nil, err
	}
	rec, kafkaID := counterpart(image, topic)
	if rec == nil {
		return []meta.Plan{deletion}, nil
	}
	deleted := meta.DeletedTopic{Name: topic.Record.Name, KafkaID: kafkaID, Failovers: failoverPoints(image, topic, kafkaID)}
	plans, err := storeStay(image, *rec, *StayWithDeleted(image, rec, deleted), me)
	if err != nil {
		return nil, err
	}
	last := &plans[len(plans)-1]
	*last = checked(meta.Plan{
		Why: deletion.Why, If: slices.Concat(deletion.If, last.If), Then: slices.Concat(deletion.Then, last.Then),
	})
	return plans, nil
}

// StayWithDeleted returns a mirror's stay with a topic at Kafka whose copy has been deleted here.
func StayWithDeleted(image *meta.Image, rec *meta.MirrorRecord, deleted meta.DeletedTopic) *meta.Stay {
	stay := openStay(image, rec)
	switch {
	case slices.ContainsFunc(stay.Topics, func(t meta.DeletedTopic) bool { return t.KafkaID == deleted.KafkaID }):
	case len(stay.Topics) < meta.StayEntriesMax:
		stay.Topics = append(slices.Clip(stay.Topics), deleted)
	default:
		stay.Incomplete = true
	}
	return &stay
}

// failoverPoints returns nil unless a topic was mirrored from the given one at Kafka.
func failoverPoints(image *meta.Image, topic *meta.Topic, kafkaID types.TopicID) (points []meta.FailoverPoint) {
	first, _ := image.Partition(topic.ID, 0)
	isCopy := first.Mirror != nil && cmp.Or(first.Mirror.SourceTopicID, topic.ID) == kafkaID
	if !isCopy || first.LastPromotion() == nil {
		return nil
	}
	for n := range topic.Record.Partitions {
		var point meta.FailoverPoint
		rec, _ := image.Partition(topic.ID, n)
		if made := rec.LastPromotion(); made != nil {
			point = meta.FailoverPoint{End: made.LogEnd, Epoch: made.LastMirroredEpoch, At: made.At}
		}
		points = append(points, point)
	}
	return points
}

// RecordDeletion notes a served DeleteRecords request, if Kafka may have records that it is the first to cover. An
// application that purges periodically therefore causes no more writes once it has passed the failover point.
//
// An aborted return may have copied later records. Requests then count again, unless isPurge says that the application
// will repeat them at Kafka.
func RecordDeletion(
	image *meta.Image, topic *meta.Topic, partition int32, below types.Offset, isPurge bool, me Me,
) []meta.Plan {
	rec, _ := image.Partition(topic.ID, partition)
	mirror, _ := counterpart(image, topic)
	if mirror == nil || rec == nil || !rec.Writable {
		return nil
	}
	// A partition that has never had a record here may have some at Kafka.
	isFirstAtZero := below == 0 && !isPurge && !rec.WasEmptied && rec.LastPromotion() != nil && rec.LastPromotion().LogEnd == 0 &&
		image.FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest
	if below <= rec.DeletedBelow && !isFirstAtZero {
		return nil
	}
	var failoverPoint types.Offset
	if promotion := rec.LastPromotion(); promotion != nil {
		failoverPoint = promotion.LogEnd
	}
	if rec.DeletedBelow > failoverPoint && (isPurge || writtenBy(mirror.Return, topic) == nil) {
		return nil
	}
	p, _ := image.PartitionEntry(topic.ID, partition)
	next := rec.Clone()
	next.DeletedBelow, next.WasEmptied = max(rec.DeletedBelow, below), rec.WasEmptied || isFirstAtZero
	return []meta.Plan{writePartition(image, p, next, me, "record a deletion in")}
}

// counterpart finds the topic at Kafka that an unfinished return has written a writable topic to, or else the one
// that it was mirrored from. The mirror is nil if there is neither.
func counterpart(image *meta.Image, topic *meta.Topic) (mirror *meta.MirrorRecord, kafkaID types.TopicID) {
	first, _ := image.Partition(topic.ID, 0)
	if first == nil || !first.Writable || !topic.Record.IsProduction() {
		return nil, kafkaID
	}
	for e := range image.Mirrors() {
		if t := writtenBy(e.Record.Return, topic); t != nil && t.Promotions == len(first.Promotions) {
			return e.Record, t.KafkaID
		}
	}
	if first.Mirror == nil || first.LastPromotion() == nil {
		return nil, kafkaID
	}
	e, exists := image.Mirror(first.Mirror.Name)
	if !exists {
		return nil, kafkaID
	}
	return e.Record, cmp.Or(first.Mirror.SourceTopicID, topic.ID)
}

// writtenBy returns the plan under which a return, or an aborted one before it, has written a topic. Either may be nil.
func writtenBy(ret *meta.Return, topic *meta.Topic) *meta.ReturnTopic {
	if ret == nil {
		return nil
	}
	if t := ret.Topic(topic.Record.Name); t != nil && t.ID == topic.ID && ret.HasPrepared(t.Name) {
		return t
	}
	for i, t := range ret.Earlier {
		if t.ID == topic.ID {
			return &ret.Earlier[i]
		}
	}
	return nil
}

// openStay returns a mirror's current stay. A new one inherits the recreated topics that have yet to be returned.
func openStay(image *meta.Image, rec *meta.MirrorRecord) meta.Stay {
	stay := rec.CurrentStay()
	if rec.Stay == nil || rec.Stay.StartID == stay.StartID || len(stay.Remaining) > 0 {
		return stay
	}
	for _, t := range rec.Stay.Topics {
		successor, exists := image.TopicByName(t.Name)
		if !exists {
			continue
		}
		if first, _ := image.Partition(successor.ID, 0); first != nil && first.Mirror == nil {
			stay.Topics = append(stay.Topics, t)
		}
	}
	return stay
}

func storeStay(image *meta.Image, rec meta.MirrorRecord, stay meta.Stay, me Me) ([]meta.Plan, error) {
	rec.Stay = &stay
	return UpdateMirror(image, rec, me)
}

// addBounded returns a copy of list with the entries that it lacks. It sets incomplete if one does not fit.
func addBounded[T comparable](list, entries []T, incomplete *bool) []T {
	list = slices.Clone(list)
	for _, entry := range entries {
		switch {
		case slices.Contains(list, entry):
		case len(list) < meta.StayEntriesMax:
			list = append(list, entry)
		default:
			*incomplete = true
		}
	}
	return list
}
