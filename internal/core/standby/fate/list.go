package fate

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Record is a vault entry's id and its record in the ledger.
type Record struct {
	ID string
	meta.LedgerRecord
}

// List is one of the lists in the status of a return or a restore. They are in the order of their replay.
type List int8

// The lists, by their names in status.ReturnStatus. Unlisted is the zero value.
const (
	ToReview List = iota - 6
	InReplayed
	Unrecovered
	Withheld
	Rewritten
	Displaced
	Unlisted
)

// Listed is an entry with what the statuses say about it.
type Listed struct {
	Record
	Decision
	Advice Advice
	// List is its list in the status of the newest restore if its kind is meta.LedgerRemoved, and otherwise in that of the
	// newest return.
	List List
}

// Survey returns the entries of a mirror that wait, and those that its newest restore lists, sorted by their lists.
// hasProgress supplies Facts.HasProgress.
func Survey(mirror *meta.MirrorRecord, records []Record, hasProgress func(id string) bool) (all []Listed) {
	ret := mirror.Return
	records = slices.DeleteFunc(slices.Clone(records), func(r Record) bool { return isLeftToReturn(ret, &r.LedgerRecord) })
	for _, r := range WithoutShorter(withoutSuperseded(ret, records)) {
		l := Listed{Record: r, Decision: Decide(Facts{Record: &r.LedgerRecord, Return: ret, HasProgress: hasProgress(r.ID)})}
		switch {
		case len(r.Holders) == 0:
		case r.Kind == meta.LedgerRemoved:
			if t := replacedFor(mirror.SourceRestore, r.Topic, r.ID); t != nil {
				l.Advice = restoreAdviceOf(t, &r.LedgerRecord)
				l.List = l.restoreList()
			}
		case r.IsOpen() && isOfferedBy(ret, &r.LedgerRecord):
			l.Advice = adviceOf(ret, &r.LedgerRecord)
			l.List = l.returnList()
		}
		if l.Waits != "" || l.List != Unlisted {
			all = append(all, l)
		}
	}
	slices.SortStableFunc(all, func(a, b Listed) int { return cmp.Compare(a.List, b.List) })
	return all
}

// withoutSuperseded removes an earlier return's tails that lie inside one of the newest return. They keep the earlier id only
// while their holders are down, so none becomes removable. ret may be nil.
func withoutSuperseded(ret *meta.Return, records []Record) []Record {
	newest := ranges{}
	for _, r := range records {
		if ret != nil && r.Return == ret.ID && len(r.Holders) > 0 && !r.TopicID.IsZero() {
			newest.add(&r.LedgerRecord)
		}
	}
	return slices.DeleteFunc(records, func(r Record) bool {
		if len(newest) == 0 || r.Return == ret.ID || r.State != meta.LedgerOwed || len(r.Holders) == 0 {
			return false
		}
		r.Return, r.Pending = ret.ID, false
		if r.Kind == meta.LedgerSaved {
			r.Kind = meta.LedgerTail
		}
		return newest.covers(&r.LedgerRecord)
	})
}

func (l Listed) returnList() List {
	isPartial := l.LedgerRecord.State == meta.LedgerPartial
	switch {
	case isPartial && l.IsTail() && !l.Older:
		return InReplayed
	case isPartial:
		return Unlisted
	case l.Kind == meta.LedgerDisplaced:
		return Displaced
	case l.Older:
		return ToReview
	}
	return listOf(l.Advice.TailReplay)
}

func (l Listed) restoreList() List {
	isReplayed := l.LedgerRecord.State != meta.LedgerOwed
	switch {
	case l.Older && isReplayed:
		return Unlisted
	case l.Older:
		return ToReview
	case isReplayed && l.Advice.Scope != meta.ReplayNone:
		return InReplayed
	}
	return listOf(l.Advice.TailReplay)
}

func listOf(advice meta.TailReplay) List {
	switch advice.Scope {
	case meta.ReplayNone:
		return Rewritten
	case meta.ReplayReview:
		return Withheld
	}
	return Unrecovered
}

// WithoutShorter sorts records by partition and offset, and leaves out the unreplayed ones that lie inside another, such as
// those of a node that has missed a later save. Offsets are comparable only within one of Kafka's topics,
// and an earlier topic of the same name
// comes first.
func WithoutShorter(records []Record) []Record {
	firstSaved := map[types.TopicID]types.Millis{}
	for _, r := range records {
		if at, seen := firstSaved[r.TopicID]; !seen || r.SavedAt < at {
			firstSaved[r.TopicID] = r.SavedAt
		}
	}
	sorted := slices.SortedStableFunc(slices.Values(records), func(a, b Record) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(firstSaved[a.TopicID], firstSaved[b.TopicID]), cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To),
			slices.Index(meta.LedgerStates, b.State)-slices.Index(meta.LedgerStates, a.State))
	})
	ends := map[offsetSpace]types.Offset{}
	var longest []Record
	for _, r := range sorted {
		space, isComparable := spaceOf(&r.LedgerRecord)
		end, found := ends[space]
		if isComparable && len(r.Holders) > 0 {
			ends[space] = max(end, r.To)
			if found && r.To <= end && r.State == meta.LedgerOwed {
				continue
			}
		}
		longest = append(longest, r)
	}
	return longest
}

// offsetSpace identifies the entries whose offsets name the same records.
type offsetSpace struct {
	types.TopicPartition
	topicID      types.TopicID
	kind, replay string
	older        bool
}

// spaceOf fails for an entry at whose offsets Kafka may have had other records too.
func spaceOf(r *meta.LedgerRecord) (offsetSpace, bool) {
	space := offsetSpace{
		TopicPartition: types.TopicPartition{Topic: r.Topic, Partition: r.Partition},
		topicID:        r.TopicID, kind: r.Kind, replay: r.Return, older: r.Older,
	}
	if r.IsTail() {
		space.kind = meta.LedgerTail
	}
	return space, (isOfReturn(r) || r.Kind == meta.LedgerSaved) && !r.Truncated && !r.Carried && !r.Overwritten
}
