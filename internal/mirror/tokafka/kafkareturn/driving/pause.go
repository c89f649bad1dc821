package driving

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// checkGroupsAndPause fails if Kafka has no coordinator for a group, or if the cutover would not end within its timeout at the speed
// that Kafka has just shown. A new Kafka creates its offsets topic now, instead of during the pause.
func (d *returnDriver) checkGroupsAndPause(ctx context.Context, groups tasks.GroupSet) error {
	topics := tasks.TopicsOf(d.Parts)
	began := clock.Now(ctx)
	for _, g := range kafkastate.FetchPositions(ctx, d.Kafka, groups.Names, groups.Shares, topics) {
		if g.Err != nil {
			return g.Err
		}
	}
	if d.Ret.ReleasedAt > 0 { // it has fitted a moment ago, and the members that have left are waiting
		return nil
	}
	offsets := clock.Since(ctx, began) // the cutover reads them back
	if len(groups.Names) > 0 {
		view, err := kafkastate.ReadView(ctx, d.Kafka, []string{})
		if err != nil {
			return err
		}
		offsets += source.CommitTime(len(groups.Names), len(view.Brokers), d.Kafka.RoundTrip(view.Controller), d.round.WriteTime)
	}
	timeout := mirrorconfig.Duration(d.Ret.TimeoutMs)
	if d.round.Rest+offsets <= timeout {
		return nil
	}
	return fmt.Errorf("the cutover would not fit its timeout of %s, because Kafka would take about %s for the last records and %s for "+
		"the groups' offsets; repeat the command with a longer --timeout if writes may pause for that long",
		timeout, d.round.Rest.Round(time.Second), offsets.Round(time.Second))
}
