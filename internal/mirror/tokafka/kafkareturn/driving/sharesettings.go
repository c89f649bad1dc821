package driving

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// refreshGroupSettings gives Kafka the groups' present configs before a cutover. If the return's record has
// others, it returns the change to the record instead, so that an abort knows of all that Kafka has got.
func refreshGroupSettings(
	ctx context.Context, kafka tasks.ShareStore, image *meta.Image, rec *meta.MirrorRecord, groups tasks.GroupSet,
) (next running.Change, err error) {
	earlier := rec.Return.GroupSettings
	wanted, err := tasks.ReturnedShareConfigs(ctx, kafka, image, rec, groups, earlier)
	if err != nil {
		return nil, err
	}
	changes, rejected, err := kafkaaccess.PlanGroupSettings(ctx, kafka, wanted, earlier)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(rejected))
	for _, name := range names {
		if planrecord.Has(groups.Shares, name) {
			return nil, halts.Errorf(meta.HaltRefused, "%s", findings.RejectedSettings(rejected[name]))
		}
	}
	lines := slices.DeleteFunc(findings.SettingsStay.Naming(names...), func(line string) bool {
		return slices.Contains(rec.Return.Notes, line)
	})
	if slices.Equal(changes, earlier) && len(lines) == 0 {
		return nil, kafkaaccess.SetGroupSettings(ctx, kafka, changes, false)
	}
	if err := kafkaaccess.RevertSuperseded(ctx, kafka, earlier, changes); err != nil {
		return nil, err
	}
	return func(r *meta.Return) { r.GroupSettings, r.Notes = changes, append(r.Notes, lines...) }, nil
}
