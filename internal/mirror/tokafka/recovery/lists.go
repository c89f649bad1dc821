package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// tailOf returns an entry's form in the API.
func tailOf(e fate.Record, a fate.Advice) status.SavedTail {
	return status.SavedTail{
		Entry: e.ID, Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records,
		Truncated: e.Truncated, Kept: e.Kind == meta.LedgerKept, Divergence: e.Divergence, ReturnEnd: e.ReturnEnd,
		KeyPartitions: a.KeyPartitions, Siblings: a.Siblings, Repartitioned: a.Repartitioned,
		RewrittenProducers: a.Rewritten, OwnTransactions: a.Own,
	}
}

// addToList appends an entry to its list in a status, if it has one.
func addToList(st *status.ReturnStatus, l fate.Listed, generation int) {
	list := map[fate.List]*[]status.SavedTail{
		fate.ToReview: &st.ToReview, fate.InReplayed: &st.Replayed, fate.Unrecovered: &st.Unrecovered,
		fate.Withheld: &st.Withheld, fate.Rewritten: &st.Rewritten, fate.Displaced: &st.Displaced,
	}[l.List]
	if list != nil {
		tail := tailOf(l.Record, l.Advice)
		tail.Generation = generation
		*list = append(*list, tail)
	}
}

// addReturned fills the lists of a finished return.
func (h holdings) addReturned(image *meta.Image, st *status.ReturnStatus) {
	for _, l := range h.listed {
		if l.Kind != meta.LedgerRemoved {
			addToList(st, l, 0)
			st.Unadvised = st.Unadvised || l.List == fate.Unrecovered && l.Advice.Scope == ""
		}
	}
	st.Unsearched = h.unsearched(image)
}

// unsearched says why tails of a finished return may be missing, or returns "".
func (h holdings) unsearched(image *meta.Image) string {
	switch {
	case !mayHaveRemovedTails(h.mirror) && len(h.held(meta.LedgerTail)) == 0:
		return ""
	case h.err != nil:
		return phrase.Brief(h.err.Error())
	}
	return cmp.Or(unsearchedBrokers(image, h.mirror.Return), h.damage())
}

// damage names an entry of a returned topic that no node can read, if there is one.
func (h holdings) damage() string {
	ret, readable := h.mirror.Return, h.held(meta.LedgerTail, meta.LedgerKept, meta.LedgerDisplaced)
	for _, damaged := range h.Damaged {
		directory, id := path.Split(damaged) // it is TOPIC-PARTITION/ID
		topic := directory[:max(strings.LastIndexByte(directory, '-'), 0)]
		isCarried := slices.ContainsFunc(ret.Unreplayed, func(t meta.ReturnTopic) bool { return t.Name == topic })
		isReadable := slices.ContainsFunc(readable, func(e fate.Record) bool { return e.ID == id })
		if (isCarried || ret.Topic(topic) != nil) && !isReadable {
			return "entry " + id + " is damaged"
		}
	}
	return ""
}

// AddToRestore adds to the status of a restore that has ended the entries of the newest one that has replaced topics, and the
// mirror's other waiting entries.
func (svc *Service) AddToRestore(ctx context.Context, rec *meta.MirrorRecord, st *status.ReturnStatus) {
	h := svc.read(ctx, rec)
	st.Owed = h.owed(fate.ByReturn, fate.ByRestore)
	removed := slices.DeleteFunc(slices.Clone(h.listed), func(l fate.Listed) bool { return l.Kind != meta.LedgerRemoved })
	rank, firstSaved := map[bool]int{true: 1}, map[types.TopicID]types.Millis{}
	for _, l := range removed {
		firstSaved[l.TopicID] = min(l.SavedAt, cmp.Or(firstSaved[l.TopicID], l.SavedAt))
	}
	slices.SortFunc(removed, func(a, b fate.Listed) int { // of the entries for one range, the fullest comes first
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), rank[a.Successor]-rank[b.Successor],
			cmp.Compare(firstSaved[a.TopicID], firstSaved[b.TopicID]),
			cmp.Compare(a.Start, b.Start), cmp.Compare(a.To, b.To), cmp.Compare(b.Records, a.Records), cmp.Compare(a.ID, b.ID))
	})
	times := slices.Sorted(maps.Values(firstSaved))
	for _, l := range removed {
		earlier, _ := slices.BinarySearch(times, firstSaved[l.TopicID])
		addToList(st, l, rank[l.Successor]*(earlier+1))
	}
	isHeld := map[string]bool{}
	for _, e := range h.held(meta.LedgerRemoved) {
		isHeld[e.ID] = true
	}
	isIncomplete := slices.ContainsFunc(rec.SourceRestore.ToSource.Replaced, func(t meta.ReplacedTopic) bool {
		return slices.ContainsFunc(t.Entries, func(id string) bool { return !isHeld[id] })
	})
	switch {
	case isIncomplete && h.err != nil:
		st.Unsearched = phrase.Brief(h.err.Error())
	case isIncomplete: // with all nodes up, they have been purged
		st.Unsearched = phrase.Names(downBrokers(svc.env.Node.Image()))
	}
}

// mayHaveRemovedTails reports whether a mirror's return, or a truncation before it, can have left records in the vault.
func mayHaveRemovedTails(rec *meta.MirrorRecord) bool {
	return len(rec.Truncated)+len(rec.Return.Unreplayed) > 0 || slices.ContainsFunc(rec.Return.Topics, func(t meta.ReturnTopic) bool {
		return t.Recopy || slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool {
			return planrecord.Deletes(t.Mode, p) || len(p.Map) > 0 || returnway.Of(rec.Return).Truncates && len(rec.Return.Earlier) > 0
		})
	})
}

func downBrokers(image *meta.Image) (down []string) {
	for n := range image.Nodes() {
		if _, running := image.Broker(n.ID); !running {
			down = append(down, fmt.Sprintf("broker %d is down", n.ID))
		}
	}
	return down
}

// unsearchedBrokers names the brokers that are down, if they can be the majority of replicas that has saved a tail.
func unsearchedBrokers(image *meta.Image, ret *meta.Return) string {
	down := downBrokers(image)
	for _, t := range ret.Topics {
		local, known := image.TopicByName(t.Name)
		if !known { // it is about to be mirrored again
			continue
		}
		for p := range image.PartitionsOf(local.ID) {
			if p.Record != nil && len(down) > len(p.Record.Replicas)/2 {
				return phrase.Names(down)
			}
		}
	}
	return ""
}
