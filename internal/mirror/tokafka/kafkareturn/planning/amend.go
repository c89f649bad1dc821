package planning

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/protocol/source"
)

// stamp stores in a plan what its amendments need.
func (g *gatherer) stamp(result returnplan.Result) {
	r, ret := result.Request, result.Return
	ret.Following = &meta.Following{
		Topics: r.Topics, Append: r.Append, Rebuild: r.Rebuild, Renumber: r.Renumber, AllowExpiry: r.AllowExpiry,
		NoCarry: r.NoCarry, ReplicationFactor: r.ReplicationFactor, Brokers: g.facts.Kafka.Brokers,
	}
	if ret.IsFollower {
		var earlier []acl.Binding
		if g.facts.Running != nil {
			earlier = g.ret.Following.SharedACLs
		}
		f := ret.Following
		f.SharedACLs, f.Amendment.Revoked = returnplan.SharedACLs(g.facts.Security, g.facts.Kafka.User.Principal, earlier)
	}
	following.Stamp(ret, g.image, g.rec)
	for i, t := range ret.Topics {
		ret.Topics[i].ReplacesMirrored = t.Mode == meta.ModeRebuild && g.topic(t.Name).WasMirrored
	}
}

// Amend plans what has changed here since a mirror's return was planned, with the options and the acceptances that the
// return has stored. The result is for returnplan.Merge. An error halts the return only if it needs the operator.
func (svc *Service) Amend(ctx context.Context, rec *meta.MirrorRecord) (*meta.Return, error) {
	reader, err := svc.connect(rec, new(*rec.Return))
	if err != nil {
		return nil, err
	}
	defer reader.close()
	g, pending := &gatherer{reader: reader, hook: svc.hook}, following.Find(reader.image, rec)
	if len(pending.Gone) > 0 {
		return nil, errors.New("a topic has been deleted here meanwhile")
	}
	if err := g.gatherChanges(ctx, pending); err != nil {
		return nil, err
	}
	if g.interruption != nil && carriesAccess(rec) { // nobody would see the plan's warning
		return nil, fmt.Errorf("cannot read Kafka's ACLs, quotas or users: %w", g.interruption)
	}
	result, err := g.planner(ctx)(g.withChoices(pending))
	if err != nil {
		return nil, err
	}
	if g.lacksBrokers(result) {
		return nil, errors.New("some of Kafka's brokers are down; start them, so that new topics get all their replicas")
	}
	if result.IsBlocked() && result.MayPass() {
		return nil, errors.New(result.Preview.Blockers[0])
	}
	if result.IsBlocked() {
		return nil, halts.Errorf(meta.HaltChange, "this cluster has changed during the return, in %s: %s", pending,
			result.Preview.Blockers[0])
	}
	g.stamp(result)
	return result.Return, nil
}

// carriesAccess reports whether the plan depends on Kafka's ACLs, quotas or users.
func carriesAccess(rec *meta.MirrorRecord) bool {
	stay, carry := rec.CurrentStay(), rec.Return.Carry
	carriesAll := slices.Contains(carry, meta.CarryACLs) || slices.Contains(carry, meta.CarryQuotas)
	return carriesAll || rec.Return.IsFollower || len(stay.ACLs)+len(stay.Quotas)+len(stay.Users) > 0
}

// lacksBrokers reports whether a topic would get fewer replicas than before one of Kafka's brokers has stopped.
func (g *gatherer) lacksBrokers(result returnplan.Result) bool {
	running := g.facts.Kafka.Brokers
	return running < g.ret.Following.Brokers && slices.ContainsFunc(result.Return.Topics, func(t meta.ReturnTopic) bool {
		return t.Mode == meta.ModeCreate && (t.Replicas == 0 || int(t.Replicas) >= running)
	})
}

// gatherChanges is gather for the topics that are new or have changed.
func (g *gatherer) gatherChanges(ctx context.Context, pending following.Pending) error {
	ret, options, f := g.ret, g.ret.Following, g.facts
	g.request = status.ReturnRequest{
		Topics: options.Topics, Renumber: options.Renumber, AllowExpiry: options.AllowExpiry, Accept: ret.Accepted,
		Carry: ret.Carry, NoCarry: options.NoCarry, ReplicationFactor: options.ReplicationFactor,
		NoDeliver: true, KeepBrokerSettings: true, Guest: ret.Guest, Follow: ret.IsFollower,
	}
	f.Early = ret.IsFollower && g.rec.Want != meta.WantStopped
	g.topics = append(append([]string{}, pending.Added...), pending.Changed...) // nil would stand for all of Kafka's
	slices.Sort(g.topics)
	writable, _, err := localstate.Returnable(g.image, g.rec)
	if err != nil {
		return err
	}
	f.Unselected = slices.DeleteFunc(writable, func(name string) bool { return planrecord.Has(g.topics, name) })
	f.Running, f.Kafka.TakesMarkers = &returnplan.Running{Topics: ret.Topics}, ret.Markers
	g.describeMirror()
	f.Mirror.Last, f.Mirror.OtherReturns = nil, nil
	f.Mirror.Earlier = slices.DeleteFunc(g.earlier(ret.Earlier), func(t meta.ReturnTopic) bool { return ret.Topic(t.Name) != nil })
	for _, name := range g.topics {
		f.Topics = append(f.Topics, returnplan.Topic{Name: name})
	}
	err = inOrder(ctx, g.readClusterAccess, g.findGroups, g.findRunningGroups)
	if err == nil {
		err = g.readAccess(ctx, g.topics)
	}
	if err != nil || !f.IsReadable() {
		return err
	}
	err = inOrder(ctx, g.readTopics, g.findDeletedTopics, g.findDeletedGroups, g.readAsMirror, g.readSecurity)
	g.leaveOutOwnChanges()
	return err
}

func (g *gatherer) findRunningGroups(ctx context.Context) error {
	found, err := g.leaders.LocalGroups(ctx, g.rec, planrecord.NamesOf(g.ret.Topics))
	g.facts.Running.Groups = found.Groups
	return err
}

// leaveOutOwnChanges shows Kafka without what the return has changed there, or has planned to delete already.
func (g *gatherer) leaveOutOwnChanges() {
	ret, security, deleted := g.ret, &g.facts.Security, &g.facts.Changes.Topics
	deleted.Items = slices.DeleteFunc(deleted.Items, func(t meta.DeletedTopic) bool { return ret.Deletions.HasTopic(t.Name) })
	security.KafkaACLs.Items = slices.DeleteFunc(security.KafkaACLs.Items, func(a returnplan.ACL) bool {
		return slices.Contains(ret.ACLs, a.Binding)
	})
	quotas := map[meta.QuotaKey]string{}
	for _, q := range security.KafkaQuotas.Items {
		quotas[q.QuotaKey] = q.Value
	}
	for _, q := range ret.Quotas {
		if quotas[q.QuotaKey] == q.After { // a failed cutover has set it
			quotas[q.QuotaKey] = q.Before
		}
	}
	maps.DeleteFunc(quotas, func(_ meta.QuotaKey, value string) bool { return value == "" })
	security.KafkaQuotas.Items = quotaList(quotas)
}

// withChoices returns the request with the modes of the new topics. One that was deleted and recreated here is rebuilt,
// because that is how a return carries the deletion.
func (g *gatherer) withChoices(pending following.Pending) status.ReturnRequest {
	r, options := g.request, g.ret.Following
	for _, name := range pending.Added {
		switch {
		case planrecord.Has(options.Rebuild, name), g.topic(name).IsRecreated && !options.NoCarry:
			r.Rebuild = append(r.Rebuild, name)
		case planrecord.Has(options.Append, name):
			r.Append = append(r.Append, name)
		}
	}
	if planrecord.Has(options.Append, planrecord.AllTopics) {
		r.Append = append(r.Append, planrecord.AllTopics)
	}
	return r
}

// beforeReturn returns the settings that a topic had at Kafka before the return changed them.
func beforeReturn(at source.TopicConfigs, plan *meta.ReturnTopic) source.TopicConfigs {
	at.Set, at.Inherited = maps.Clone(at.Set), maps.Clone(at.Inherited)
	for key, before := range writeback.Values(plan.Settings, writeback.Before) {
		delete(at.Set, key)
		if before != nil && at.Set != nil {
			at.Set[key] = *before
		} else if before != nil {
			at.Set = map[string]string{key: *before}
		} else if _, isKnown := at.Inherited[key]; !isKnown && at.Inherited != nil {
			at.Inherited[key] = "" // Kafka hides its default, so any wanted value counts as different
		}
	}
	return at
}

// AddChoices stores the options of a request that resumes a return, for the changes that it has yet to plan.
func AddChoices(ret *meta.Return, r status.ReturnRequest) {
	f := ret.Following
	if f == nil {
		return
	}
	add := func(stored, given []string) []string {
		return slices.Compact(planrecord.Sorted(slices.Concat(stored, given)))
	}
	notAppended := slices.DeleteFunc(slices.Clone(f.Rebuild), func(name string) bool { return slices.Contains(r.Append, name) })
	f.Append, f.Rebuild = add(f.Append, r.Append), add(notAppended, r.Rebuild)
	f.Renumber, f.AllowExpiry = add(f.Renumber, r.Renumber), add(f.AllowExpiry, r.AllowExpiry)
	f.Brokers = 0
}
