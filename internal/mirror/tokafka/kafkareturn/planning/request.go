package planning

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// CheckResume rejects a request for something other than the return in progress.
func CheckResume(rec *meta.MirrorRecord, r status.ReturnRequest) error {
	ret := rec.Return
	if ret.Following != nil {
		r = withoutUnplanned(ret, r)
	}
	differs := func(topics []string, modes ...string) bool {
		return slices.ContainsFunc(topics, func(name string) bool {
			t := ret.Topic(name)
			return name != planrecord.AllTopics &&
				(t == nil || modes != nil && !slices.Contains(modes, t.Mode) && t.Mode != meta.ModeCreate)
		})
	}
	needsGuestFlag := !ret.Committed() && !ret.IsFollower // a follower's guest is another process
	switch {
	case ret.Phase == meta.ReturnAborting:
		return fmt.Errorf("mirror %s: the previous return is still being aborted: %w", rec.Name, status.ErrState)
	case r.Guest != ret.Guest && (r.Guest || needsGuestFlag):
		return fmt.Errorf("mirror %s: plan %s was started %s: %w; do the same to resume that return, or end it with --abort",
			rec.Name, ret.Plan, wayOption(ret.Guest), status.ErrState)
	case differs(r.Topics) || differs(r.AllowExpiry) || differs(r.Append, meta.ModeAppend),
		differs(r.Rebuild, meta.ModeRebuild, meta.ModeRewrite),
		!renumbersAll(ret, r.Renumber), rulesOutPartOf(ret, r),
		len(r.Topics) > 0 && len(r.Topics) < len(ret.Topics), len(r.To) > 0 && !slices.Equal(r.To, ret.Bootstrap),
		r.KeepBrokerSettings && len(ret.Settings) > 0, slices.ContainsFunc(r.Carry, func(kind string) bool { return !slices.Contains(ret.Carry, kind) }):
		return fmt.Errorf("mirror %s: the options differ from those of plan %s: %w; leave them out to resume that return, or end it with --abort", rec.Name, ret.Plan, status.ErrState)
	}
	return cmp.Or(CheckHalt(rec), checkGuestOptions(r), checkNumbers(r))
}

// CheckHalt rejects resuming a copy that may have misplaced a batch. Once compaction has emptied its offset here, that batch
// would pass for records that were removed.
func CheckHalt(rec *meta.MirrorRecord) error {
	ret := rec.Return
	if ret.HaltCode != meta.HaltMismatch || !returnway.Of(ret).Produces || !ret.KeepsOffsets() || ret.Committed() {
		return nil
	}
	return fmt.Errorf("mirror %s: plan %s cannot be resumed, because Kafka's records differ from those here: %w; "+
		"end it with --abort, and return again", rec.Name, ret.Plan, status.ErrState)
}

// withoutUnplanned leaves out a request's choices for topics that are not in the plan. They may have been deleted here since,
// or be new.
func withoutUnplanned(ret *meta.Return, r status.ReturnRequest) status.ReturnRequest {
	isUnplanned := func(name string) bool {
		return name != planrecord.AllTopics && ret.Topic(name) == nil && following.Selects(ret, name)
	}
	for _, list := range []*[]string{&r.Topics, &r.Append, &r.Rebuild, &r.Renumber, &r.AllowExpiry} {
		if list != &r.Topics || len(ret.Following.Topics) > 0 {
			*list = slices.DeleteFunc(slices.Clone(*list), isUnplanned)
		}
	}
	return r
}

// rulesOutPartOf reports whether a request turns off a default that a return applies.
func rulesOutPartOf(ret *meta.Return, r status.ReturnRequest) bool {
	delivers := slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool { return t.Deliver })
	return r.NoCarry && slices.Contains(ret.Carry, meta.CarryChanges) || r.NoDeliver && delivers
}

// checkOpposites rejects a request that both asks for something and rules it out.
func checkOpposites(r status.ReturnRequest) error {
	switch {
	case r.NoCarry && slices.Contains(r.Carry, meta.CarryChanges):
		return fmt.Errorf("%w: --no-carry and --carry changes exclude each other", mirrorconfig.ErrSpec)
	case r.NoDeliver && len(r.Deliver) > 0:
		return fmt.Errorf("%w: --no-deliver and --deliver exclude each other", mirrorconfig.ErrSpec)
	case r.SkipFence && len(r.To) == 0:
		return fmt.Errorf("%w: --no-fence applies only with --to", mirrorconfig.ErrSpec)
	}
	return nil
}

func checkNumbers(r status.ReturnRequest) error {
	if r.TimeoutMs < 0 || r.ReplicationFactor < 0 {
		return fmt.Errorf("%w: the timeout and the replication factor cannot be negative", mirrorconfig.ErrSpec)
	}
	return nil
}

// CheckAccepted rejects unknown names.
func CheckAccepted(accept outcome.Accepted) error {
	if err := accept.Validate(); err != nil {
		return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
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

// checkReturn rejects a request for a new return that is invalid whatever Kafka has.
func (svc *Service) checkReturn(rec *meta.MirrorRecord, r status.ReturnRequest) error {
	for _, kind := range r.Carry {
		if !slices.Contains([]string{meta.CarryACLs, meta.CarryQuotas, meta.CarryChanges}, kind) {
			return fmt.Errorf("%w: cannot carry %q: use %s, %s or %s", mirrorconfig.ErrSpec, kind,
				meta.CarryACLs, meta.CarryQuotas, meta.CarryChanges)
		}
	}
	if len(r.To) > 0 && len(r.SourceConfig) == 0 { // the mirror's credentials would go to a new address
		r.SourceConfig = rec.ClientConfig
	}
	if r.Follow && (!r.Guest || len(r.To) == 0 || len(r.Topics) > 0 || r.MoveClients || r.NoCarry) {
		return fmt.Errorf("%w: a follower needs a guest and Kafka's address, and copies all topics and changes", mirrorconfig.ErrSpec)
	}
	if r.Follow && svc.env.Node.Image().FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return fmt.Errorf("a follower needs the highest feature level: %w; run `tidemark cluster upgrade`", status.ErrState)
	}
	return cmp.Or(
		host.NotReturning(rec), checkNumbers(r), checkOpposites(r), CheckAccepted(r.Accept),
		svc.env.CheckProperties(r.AdminConfig), svc.env.CheckProperties(r.SourceConfig),
	)
}

// checkRestore does the same for a restore.
func (svc *Service) checkRestore(rec *meta.MirrorRecord, q status.SourceRestoreRequest) error {
	follows := localstate.CheckFollows(svc.env.Node.Image(), rec.Name, nil, false)
	if follows != nil {
		follows = fmt.Errorf("%w: %w; restore a copy here, without --to-source", follows, status.ErrState)
	}
	return cmp.Or(follows, host.NotReturning(rec.WithFollower()), host.NotRestoring(rec),
		svc.env.CheckProperties(q.AdminConfig), CheckAccepted(q.Accept))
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
// new return of all topics, and for a follower's cutover.
func (svc *Service) movesClients(rec *meta.MirrorRecord, r status.ReturnRequest) bool {
	isDecidedNow := !rec.Return.Active() || rec.Return.IsFollower
	return r.MoveClients || svc.hook.Enabled() && len(r.Topics) == 0 && isDecidedNow && !r.Follow
}

// Names reports whether a request names a topic in one of its options.
func Names(r status.ReturnRequest, topic string) bool {
	return slices.Contains(slices.Concat(r.Topics, r.Append, r.Rebuild, r.Renumber, r.AllowExpiry), topic)
}
