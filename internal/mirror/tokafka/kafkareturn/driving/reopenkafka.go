package driving

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
)

// reopenKafka gives Kafka its final settings, deletes what was deleted here, lifts its fence and moves the clients there.
func (d *returnDriver) reopenKafka(ctx context.Context) error {
	if err := d.RestoreSettings(ctx); err != nil {
		return err
	}
	carried, err := d.carryDefaults(ctx)
	if err != nil {
		return err
	}
	unset, err := d.setUsers(ctx)
	if err != nil {
		return err
	}
	// The topics that are not returned may stay, and Kafka can give a deleted topic's settings to its successor.
	if rest := sourcefence.Select(d.SourceFence(), func(topic string) bool { return d.Ret.Topic(topic) == nil }); rest != nil {
		if err := sizefence.Remove(ctx, d.Kafka, rest.Limited, nil); err != nil {
			return err
		}
	}
	undeleted, err := d.applyDeletions(ctx)
	if err != nil {
		return err
	}
	if err := aclfence.Remove(ctx, d.Kafka, d.SourceFence()); err != nil {
		return err
	}
	moved := d.moveAddresses(ctx)
	return d.UpdateMirror(ctx, func(rec *meta.MirrorRecord) {
		writeback.Advance(rec.Return, writeback.PhaseDone)
		rec.Return.OpenedAt = d.Env.Node.Now()
		noteMove(rec.Return, moved)
		if left := slices.Concat(unset, undeleted); len(left) > 0 {
			findings.Record(rec.Return, findings.LeftBehind, left...)
		}
		rec.Stay = control.StayAfterReturn(rec, d.remainingTopics())
		if carried {
			for i, t := range rec.Return.Topics {
				rec.Return.Topics[i].Settings = planrecord.LeftToDefaults(t)
			}
		}
		if f := rec.SourceFence; rec.SourceClusterID != d.Ret.ClusterID && len(f.LimitedNames()) > 0 {
			rec.Return.Notes = append(rec.Return.Notes, "The old cluster stays fenced. "+sizefence.EarlierValues(f.Limited))
		}
		rec.SourceFence = sourcefence.Select(rec.SourceFence,
			func(topic string) bool { return rec.SourceClusterID == d.Ret.ClusterID && !d.Unfences(topic) })
		old := *rec
		rec.SourceClusterID, rec.Bootstrap = d.Ret.ClusterID, d.Ret.Bootstrap
		if len(d.Ret.MirrorConfig) > 0 {
			rec.ClientConfig = d.Ret.MirrorConfig
		}
		if warning := staleConnection(d.Env.Config, &old, rec); warning != "" {
			rec.Return.Notes = append(rec.Return.Notes, warning)
		}
	})
}

// staleConnection says where the nodes' own settings still have a mirror's old connection, or returns "".
func staleConnection(node *config.Broker, old, changed *meta.MirrorRecord) string {
	isDeclared := slices.ContainsFunc(node.DeclaredMirrors(), func(m config.DeclaredMirror) bool { return m.Name == old.Name })
	if !isDeclared {
		return mirrorconfig.StaleFlags(old, changed)
	}
	var keys []string
	if !slices.Equal(old.Bootstrap, changed.Bootstrap) {
		keys = append(keys, fmt.Sprintf("mirrors.%s.source=%s", old.Name, strings.Join(changed.Bootstrap, ",")))
	}
	if !maps.Equal(old.ClientConfig, changed.ClientConfig) {
		keys = append(keys, fmt.Sprintf("mirrors.%s.source.config to the new client properties", old.Name))
	}
	if len(keys) == 0 {
		return ""
	}
	return "In every node's configuration, set " + strings.Join(keys, " and ") +
		". Otherwise the next change of the declaration brings the old connection back."
}

// applyDeletions deletes at Kafka what was deleted here, and says what it leaves. It runs once the return can no
// longer be aborted.
func (d *returnDriver) applyDeletions(ctx context.Context) (left []string, err error) {
	unremoved := kafkaaccess.RemoveUsers(ctx, d.Kafka, d.Ret.Users.Removed)
	left, err = deletions.Apply(ctx, d.Kafka, d.Ret)
	err = cmp.Or(unremoved, err)
	switch {
	case err == nil:
		return left, nil
	case d.AcceptsMismatch() && ctx.Err() == nil:
		return append(left, fmt.Sprintf("You accepted that Kafka KEEPS some of what was deleted here: %v.", err)), nil
	}
	return nil, fmt.Errorf("cannot delete at Kafka what was deleted here: %w. Fix that, or add --accept %s to leave it there",
		err, outcome.Mismatch)
}
