package metasync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// TryPasswords authenticates once with each user's password at the sources of a standby. A credential with a salt of its own
// shows only later changes, so that is the only way to find a password that has been replaced already. The result has false
// for a password that a source rejects, and lacks the users whom no reachable source knows by SCRAM.
func TryPasswords(ctx context.Context, env *host.Env, passwords map[string]string) map[string]bool {
	isValid := map[string]bool{}
	for e := range env.Node.Image().Mirrors() {
		if e.Record.Want == meta.WantStopped {
			continue
		}
		tried, err := tryAt(ctx, env, e.Record, passwords)
		if err != nil {
			env.Logger.Warn("cannot try the imported passwords at the source", "mirror", e.ID, "err", err)
		}
		for user, isAccepted := range tried {
			isValid[user] = isValid[user] || isAccepted
		}
	}
	return isValid
}

func tryAt(ctx context.Context, env *host.Env, rec *meta.MirrorRecord, passwords map[string]string) (map[string]bool, error) {
	cfg, err := source.NewConfig(rec.Bootstrap, rec.ClientConfig)
	if err != nil {
		return nil, err
	}
	client := env.Open(cfg, rec.SourceClusterID)
	defer client.Close()
	listed, err := client.ScramUsers(ctx)
	if err != nil {
		return nil, err
	}
	broker, err := client.SaltBroker(ctx, slices.Collect(maps.Values(scramMechanisms)))
	if err != nil {
		return nil, err
	}
	listed = slices.DeleteFunc(listed, func(u source.ScramUser) bool {
		isOffered := slices.Contains(broker.Mechanisms, scramMechanisms[u.Mechanism])
		return passwords[u.User] == "" || env.Config.AuthenticatesAs(u.User) || !isOffered
	})
	listed = slices.CompactFunc(listed, func(a, b source.ScramUser) bool { return a.User == b.User })
	isAccepted, failures := make([]bool, len(listed)), make([]error, len(listed))
	err = source.Overlap(ctx, len(listed), source.RequestsAtOnce, func(i int) error {
		u := listed[i]
		isAccepted[i], failures[i] = broker.Accepts(ctx, u.User, scramMechanisms[u.Mechanism], passwords[u.User])
		return nil
	})
	if err != nil {
		return nil, err
	}
	tried := map[string]bool{}
	for i, u := range listed {
		if failures[i] == nil {
			tried[u.User] = isAccepted[i]
		}
	}
	return tried, errors.Join(failures...)
}
