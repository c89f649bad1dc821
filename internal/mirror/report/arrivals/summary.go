package arrivals

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// urgency orders the states as a report lists them.
func urgency(state string) int {
	return slices.Index([]string{status.ArrivalAtSource, status.ArrivalMissing, status.ArrivalArrived, status.ArrivalIdle}, state)
}

func summarize(sc scope, since types.Millis, all seen, there atSource, names func(types.ProducerID) string) status.Arrivals {
	r := status.Arrivals{Mirror: sc.mirror.Name, FailoverAt: sc.failoverAt, Since: since, Fenced: sc.mirror.SourceFence != nil, Incomplete: all.Incomplete,
		Groups:       append([]status.GroupArrival{}, all.Groups...),
		Connected:    append([]clients.Client{}, clientinfo.Merge(all.Connected)...),
		SourceWrites: sourceWrites(all.Writes, there.offsets)}
	for i, g := range r.Groups {
		r.Groups[i].State = groupState(g, there.occupied[g.Group], sc.failoverAt > 0, since)
	}
	slices.SortFunc(r.Groups, func(a, b status.GroupArrival) int {
		return cmp.Or(urgency(a.State)-urgency(b.State), cmp.Compare(a.Group, b.Group))
	})
	r.Producers = producers(sc, all.Writes, names, r.Connected)
	r.Message = advise(r, there)
	return r
}

func groupState(g status.GroupArrival, atSource, promoted bool, since types.Millis) string {
	switch {
	case atSource:
		return status.ArrivalAtSource
	case g.MembersHere || g.HereAt > 0:
		return status.ArrivalArrived
	case g.SourceAt < since:
		return status.ArrivalIdle
	case promoted:
		return status.ArrivalMissing
	}
	return status.ArrivalAtSource
}

// producers combines the writes of each producer id. A transactional producer may have got a new
// id here, so it has also arrived if its transactional id is connected.
func producers(
	sc scope, writes []write, names func(types.ProducerID) string, connected []clients.Client,
) []status.ProducerArrival {
	byID, after, present := map[types.ProducerID]status.ProducerArrival{}, map[types.ProducerID]types.Millis{}, map[string]bool{}
	for _, c := range connected {
		present[c.TransactionalID] = c.TransactionalID != ""
	}
	for _, w := range writes {
		if p := byID[w.Producer]; w.Producer >= 0 {
			p.Topics, p.SourceAt, p.HereAt = append(p.Topics, w.Topic), max(p.SourceAt, w.Before, w.After), max(p.HereAt, w.Here)
			byID[w.Producer], after[w.Producer] = p, max(after[w.Producer], w.After)
		}
	}
	list := []status.ProducerArrival{}
	for id, p := range byID {
		p.ProducerID, p.TransactionalID, p.Topics = id, names(id), slices.Compact(slices.Sorted(slices.Values(p.Topics)))
		switch {
		case after[id] > p.HereAt:
			p.State = status.ArrivalAtSource
		case p.HereAt > 0 || present[p.TransactionalID]:
			p.State = status.ArrivalArrived
		case slices.ContainsFunc(p.Topics, func(topic string) bool { return sc.promotions[types.TopicPartition{Topic: topic}] != nil }):
			p.State = status.ArrivalMissing
		default:
			p.State = status.ArrivalAtSource
		}
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b status.ProducerArrival) int {
		return cmp.Or(urgency(a.State)-urgency(b.State), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	return list
}

func sourceWrites(writes []write, offsets map[string]int64) []status.SourceWrites {
	byTopic := map[string]status.SourceWrites{}
	for _, w := range writes {
		if t := byTopic[w.Topic]; w.After > 0 {
			byTopic[w.Topic] = status.SourceWrites{Topic: w.Topic, Offsets: offsets[w.Topic], LastAt: max(t.LastAt, w.After), Anonymous: t.Anonymous || w.Producer < 0}
		}
	}
	list := []status.SourceWrites{}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		list = append(list, byTopic[topic])
	}
	return list
}

func atBothClusters(groups []status.GroupArrival) (names []string) {
	for _, g := range groups {
		if g.State == status.ArrivalAtSource && g.MembersHere {
			names = append(names, g.Group)
		}
	}
	return names
}

func advise(r status.Arrivals, there atSource) []string {
	groups, writers := map[string]int{}, map[string]int{}
	for _, g := range r.Groups {
		groups[g.State]++
	}
	for _, p := range r.Producers {
		writers[p.State]++
	}
	counts := func(n map[string]int) string {
		return fmt.Sprintf("%d arrived, %d missing, %d at the source.", n[status.ArrivalArrived], n[status.ArrivalMissing], n[status.ArrivalAtSource])
	}
	lines := []string{"Groups: " + counts(groups) + " Producers: " + counts(writers)}
	if both := atBothClusters(r.Groups); len(both) > 0 {
		lines = append(lines, "These groups have members here, and the source lists members too: "+
			phrase.Names(both)+". "+
			"A restarted Kafka lists former members until their session.timeout.ms has passed. "+
			"Stop any that it still lists after that, because both clusters deliver records to the group.")
	}
	if len(there.departing) > 0 {
		lines = append(lines, "The source lists the former members of these groups until their sessions time out: "+
			phrase.Names(there.departing)+". Check again in a minute that none of them has stayed there.")
	}
	if writers[status.ArrivalMissing] > 0 {
		lines = append(lines, "A restarted producer has a new id, so its old one stays missing. Check the connected clients for it.")
	}
	var topics []string
	for _, w := range r.SourceWrites {
		topics = append(topics, w.Topic)
	}
	switch {
	case r.FailoverAt == 0:
		return append(lines, "No topic has failed over, so the source is the primary.")
	case len(topics) == 0 && there.checked:
		return append(lines, "The source has no writes from after the failover.")
	case len(topics) == 0:
		return lines
	}
	lines = append(lines, "The source has acknowledged writes since the failover, and this cluster does not have them: "+phrase.Names(topics)+".")
	switch {
	case there.tidemark:
		return append(lines, "Stop them with a failback on that cluster, which saves them in its vault.")
	case r.Fenced:
		lines = append(lines,
			fmt.Sprintf("A fence has been set. `tidemark mirror status %s` shows whether it still holds.", r.Mirror))
	default:
		lines = append(lines, fmt.Sprintf("To stop them, run `tidemark mirror fence %s`.", r.Mirror))
	}
	return append(lines, fmt.Sprintf("The standby saves their records in its vault. `tidemark mirror status %s` names the entries.", r.Mirror))
}
