package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/protocol/source"
)

// planOneSided lists the ACLs, quotas, users and topics that only one cluster has.
func (p *planner) planOneSided(ctx context.Context) error {
	reader, err := p.env.DialWriter(p.ret.Bootstrap, p.mirrorConfig(), p.ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	for _, c := range []struct {
		what    string
		compare func(context.Context, source.Writer) error
	}{{"ACLs", p.compareACLs}, {"quotas", p.compareQuotas}, {"users", p.compareUsers}, {"topics", p.compareTopics}} {
		err := c.compare(ctx, reader)
		if err != nil {
			err = c.compare(ctx, p.kafka)
		}
		if err != nil {
			p.notes.Add(warning("uncompared", "These could not be compared with Kafka's").About(c.what).
				Explains("Kafka's %s could not be compared with those here: %s.", c.what, phrase.Brief(err.Error())))
		}
	}
	p.notes.Add(noteUncompared)
	return ctx.Err()
}

// differ records the names that only one side has, and what becomes of them.
func (p *planner) differ(kind string, here, atKafka map[string]bool, onlyHere, onlyAtKafka string) {
	list := func(has, lacks map[string]bool, where, effect string) {
		for _, name := range slices.Sorted(maps.Keys(has)) {
			if !lacks[name] {
				p.shown.Differences = append(p.shown.Differences, status.Difference{Kind: kind, Name: name, OnlyAt: where, Effect: effect})
			}
		}
	}
	list(atKafka, here, "kafka", onlyAtKafka)
	list(here, atKafka, "here", onlyHere)
}

// compareACLs leaves out those of the return's own user and of a fence, and those that the mirror does not copy.
func (p *planner) compareACLs(ctx context.Context, kafka source.Writer) error {
	listed, err := kafka.ACLs(ctx)
	hasAuthorizer := source.CodeOf(err) != errcode.SecurityDisabled
	if !hasAuthorizer {
		err = nil
	}
	filter, invalid := p.aclFilter()
	if err = cmp.Or(err, invalid); err != nil {
		return err
	}
	here, atKafka := map[string]bool{}, map[string]bool{}
	add := func(to map[string]bool, b acl.Binding) {
		if filter.Copies(b) && (len(p.request.AdminConfig) == 0 || b.Principal != p.kafka.Config().Principal()) {
			to[b.String()] = true
		}
	}
	for _, a := range aclfence.Without(listed, p.rec.SourceFence) {
		add(atKafka, acl.Binding{Resource: acl.ResourceType(a.Resource), Pattern: acl.PatternType(a.Pattern), Name: a.Name,
			Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.Permission)})
	}
	for e := range p.image.ACLs().All() {
		add(here, e.Record.Binding())
	}
	for _, b := range p.ret.ACLs { // the plan's difference shows them
		add(atKafka, b)
	}
	for _, b := range p.ret.Deletions.ACLs {
		delete(atKafka, b.String())
	}
	p.differ("acl", here, atKafka, "will not apply at Kafka", "will apply on both clusters")
	if !p.carries(meta.CarryACLs) && slices.ContainsFunc(p.shown.Differences, func(d status.Difference) bool { return d.Kind == "acl" && d.OnlyAt == "here" }) {
		p.notes.Add(detail("carry", "--carry acls gives Kafka the ACLs that only this cluster has."))
		if hasAuthorizer {
			p.recommendForNewCluster(meta.CarryACLs)
		}
	}
	return nil
}

// compareQuotas lists the quotas here that will not apply at Kafka.
func (p *planner) compareQuotas(ctx context.Context, kafka source.Writer) error {
	here := p.quotasHere()
	if len(here) == 0 || p.carries(meta.CarryQuotas) {
		return nil
	}
	atKafka, err := kafkaaccess.Quotas(ctx, kafka)
	if err != nil {
		return err
	}
	for _, q := range p.ret.Quotas { // the plan's difference shows them
		atKafka[q.QuotaKey] = q.After
	}
	for _, q := range outcome.PlanQuotas(atKafka, here) {
		p.recommendForNewCluster(meta.CarryQuotas)
		p.shown.Differences = append(p.shown.Differences, status.Difference{Kind: "quota", Name: fmt.Sprintf("%s: %s", q.QuotaKey, q.After), OnlyAt: "here", Effect: "will not apply at Kafka"})
		p.notes.Add(detail("carry", "--carry quotas gives Kafka the quotas that only this cluster has."))
	}
	return nil
}

// compareTopics finds Kafka's topics that were deleted here or never mirrored. Those that only exist here are created.
func (p *planner) compareTopics(ctx context.Context, kafka source.Writer) error {
	filter, err := mirrorconfig.NewFilter(p.rec)
	if err != nil {
		return err
	}
	md, err := kafka.Metadata(ctx, nil)
	if err != nil {
		return err
	}
	here, atKafka := map[string]bool{}, map[string]bool{}
	for _, t := range md.Topics {
		if _, exists := p.image.TopicByName(t.Name); !exists && !t.Internal && filter.Topic(t.Name) {
			atKafka[t.Name] = true
		}
	}
	for _, t := range p.ret.Deletions.Topics {
		delete(atKafka, t.Name)
	}
	for _, t := range p.ret.Topics {
		if t.Mode == meta.ModeCreate {
			here[t.Name] = true
		}
	}
	p.differ("topic", here, atKafka, "is created at Kafka", "stays at Kafka and is mirrored here")
	return nil
}
