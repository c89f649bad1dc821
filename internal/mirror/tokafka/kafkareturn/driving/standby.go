package driving

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/passwords"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// becomeStandby mirrors Kafka again, and ends the return.
func (d *returnDriver) becomeStandby(ctx context.Context) error {
	if localstate.AnyWritable(d.Env.Node.Image(), d.Ret) {
		return halts.Outdatedf("a returned topic has become writable here again; abort the return with --force")
	}
	if err := passwords.Erase(ctx, d.Env); err != nil { // before the mirror compares the credentials
		return err
	}
	if err := d.followAccess(ctx); err != nil {
		return err
	}
	if _, err := d.Run(ctx, tasks.ConcludeRetries, nil); err != nil { // before the local logs are replaced
		return err
	}
	rejoined, err := d.way.Rejoin(ctx)
	if err != nil {
		return err
	}
	err = halts.Await(ctx, func() error {
		if left := d.FencedParts(); len(left) > 0 {
			return fmt.Errorf("not mirrored yet; check that the mirror's user can read %s", phrase.Names(tasks.TopicsOf(left)))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.UpdateMirror(ctx, func(rec *meta.MirrorRecord) {
		writeback.Advance(rec.Return, writeback.PhaseDone)
		if rejoined != nil {
			rejoined(rec.Return)
		}
		if left, _, _ := localstate.Returnable(d.Env.Node.Image(), rec); len(left) > 0 {
			rec.Return.Notes = append(rec.Return.Notes, "These topics were not returned and are still writable here: "+phrase.Names(left)+".")
		}
	})
}

// checkOutcome leaves out the group offsets, which a return has read back before it made Kafka the primary.
func (d *returnDriver) checkOutcome(ctx context.Context) ([]string, error) {
	return d.Compare(ctx, kafkastate.Scope{
		Topics: tasks.TopicsOf(d.Parts), Configs: true, Acls: len(d.Ret.ACLs) > 0, Quotas: len(d.Ret.Quotas) > 0,
		GroupSettings: d.Ret.GroupSettings,
	}, nil)
}
