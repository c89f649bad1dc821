package planning

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// CheckResume rejects a request for something other than the return in progress.
func CheckResume(rec *meta.MirrorRecord, r status.ReturnRequest) error {
	ret := rec.Return
	differs := func(topics []string, mode string) bool {
		return slices.ContainsFunc(topics, func(name string) bool {
			t := ret.Topic(name)
			return name != planrecord.AllTopics && (t == nil || mode != "" && t.Mode != mode && t.Mode != meta.ModeCreate)
		})
	}
	switch {
	case ret.Phase == meta.ReturnAborting:
		return fmt.Errorf("mirror %s: the previous return is still being aborted: %w", rec.Name, status.ErrState)
	case differs(r.Topics, "") || differs(r.AllowExpiry, "") || differs(r.Append, meta.ModeAppend) || differs(r.Rebuild, meta.ModeRebuild),
		!renumbersAll(ret, r.Renumber),
		len(r.Topics) > 0 && len(r.Topics) < len(ret.Topics), len(r.To) > 0 && !slices.Equal(r.To, ret.Bootstrap),
		r.KeepBrokerSettings && len(ret.Settings) > 0, slices.ContainsFunc(r.Carry, func(kind string) bool { return !slices.Contains(ret.Carry, kind) }):
		return fmt.Errorf("mirror %s: the options differ from those of plan %s: %w; leave them out to resume that return, or end it with --abort", rec.Name, ret.Plan, status.ErrState)
	}
	return checkNumbers(r)
}

func checkNumbers(r status.ReturnRequest) error {
	if r.TimeoutMs < 0 || r.ReplicationFactor < 0 {
		return fmt.Errorf("%w: the timeout and the replication factor cannot be negative", mirrorconfig.ErrSpec)
	}
	return nil
}

// CheckAccepted rejects unknown names, and those that must be stored but cannot be.
func (svc *Service) CheckAccepted(accept outcome.Accepted) error {
	if err := accept.Validate(); err != nil {
		return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
	}
	if accept.AffectsRun() && localstate.FeatureLevel(svc.env) < meta.LevelCheckedPlans {
		return fmt.Errorf("accepting %s, %s or %s needs feature level %d: %w; run `tidemark cluster upgrade`",
			outcome.StandbyRecords, outcome.Unrehearsed, outcome.Mismatch, meta.LevelCheckedPlans, status.ErrState)
	}
	return nil
}

// Fingerprint identifies a normalized request, apart from its time and credentials.
func Fingerprint(q status.SourceRestoreRequest) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %t %t %t %d %t", q.Topics, q.Prefix, q.Replace, q.Groups, q.ACLs, q.KeepNewACLs, q.FenceACL, q.ReplicationFactor, q.KeepBrokerSettings))
	if len(q.Renumber) > 0 {
		sum = sha256.Sum256(fmt.Appendf(sum[:], "%q", q.Renumber))
	}
	if q.Archive != "" || q.AcceptHoles {
		sum = sha256.Sum256(fmt.Appendf(sum[:], "%q %t", q.Archive, q.AcceptHoles))
	}
	return fmt.Sprintf("%x", sum[:8]) // --finish is the one form without any of the other four
}

func (svc *Service) checkCarry(kinds []string) error {
	for _, kind := range kinds {
		if !slices.Contains([]string{meta.CarryACLs, meta.CarryQuotas, meta.CarryChanges}, kind) {
			return fmt.Errorf("%w: cannot carry %q: use %s, %s or %s", mirrorconfig.ErrSpec, kind,
				meta.CarryACLs, meta.CarryQuotas, meta.CarryChanges)
		}
		if kind == meta.CarryChanges && localstate.FeatureLevel(svc.env) < meta.LevelFaithful {
			return fmt.Errorf("--carry %s needs feature level %d: %w; run `tidemark cluster upgrade`",
				kind, meta.LevelFaithful, status.ErrState)
		}
	}
	if len(kinds) > 0 && localstate.FeatureLevel(svc.env) < meta.LevelCheckedPlans {
		return fmt.Errorf("--carry needs feature level %d: %w; run `tidemark cluster upgrade`", meta.LevelCheckedPlans, status.ErrState)
	}
	return nil
}

func checkRenumber(env *host.Env, topics []string) error {
	if len(topics) == 0 || localstate.FeatureLevel(env) >= meta.LevelLongRunning {
		return nil
	}
	return fmt.Errorf("--renumber needs feature level %d: %w; run `tidemark cluster upgrade`",
		meta.LevelLongRunning, status.ErrState)
}

// renumbersAll reports whether a return renumbers every topic that a request names.
func renumbersAll(ret *meta.Return, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		if name == planrecord.AllTopics {
			return ret.KeepsOffsets()
		}
		return ret.Topic(name) == nil || !ret.Topic(name).Renumber
	})
}

// movesClients decides whether a request takes running clients along. A hook implies that for a
// new return of all topics.
func (svc *Service) movesClients(rec *meta.MirrorRecord, r status.ReturnRequest) (bool, error) {
	stored := localstate.StoresSafeguards(svc.env.Node.Image())
	if r.MoveClients && !stored {
		return false, fmt.Errorf("mirror %s: --move-clients needs feature level %d: %w; run `tidemark cluster upgrade`", rec.Name, meta.LevelRouting, status.ErrState)
	}
	return r.MoveClients || stored && svc.hook.Enabled() && len(r.Topics) == 0 && !rec.Return.Active(), nil
}

// Names reports whether a request names a topic in one of its options.
func Names(r status.ReturnRequest, topic string) bool {
	return slices.Contains(slices.Concat(r.Topics, r.Append, r.Rebuild, r.Renumber, r.AllowExpiry), topic)
}
