package sourcerestore

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

func (d *driver) checkOutcome(ctx context.Context) (notes []string, err error) {
	to := d.Ret.ToSource
	topics := slices.Concat(tasks.TopicsOf(d.Parts), planrecord.OffsetTopics(to.Offsets), planrecord.UnfinishedNames(to.Finish))
	what := kafkastate.Scope{
		Topics: slices.Compact(planrecord.Sorted(topics)), Configs: len(d.Ret.Topics)+len(to.Finish) > 0,
		Acls: len(to.AddACLs)+len(to.RemoveACLs) > 0, GroupSettings: d.Ret.GroupSettings,
	}
	if groups := planrecord.GroupsOf(to.Offsets); len(groups) > 0 {
		what.Groups = func(name string) bool { return planrecord.Has(groups, name) }
	}
	return d.Compare(ctx, what, to.Offsets)
}
