package switchover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
)

// planFence checks that an Apache Kafka source can be fenced. A route hook does not replace that, because it
// disconnects only the clients that use its addresses.
func (s *sides) planFence(ctx context.Context, r status.SwitchoverRequest) (err error) {
	s.noFence = r.SkipFence
	switch {
	case r.SkipFence && (r.FenceACL || len(r.AdminConfig) > 0):
		return fmt.Errorf("%w: --no-fence cannot be combined with --fence-acl or --admin-config", mirrorconfig.ErrSpec)
	case s.tidemark && (r.FenceACL || r.SkipFence):
		return fmt.Errorf("%w: --fence-acl and --no-fence are for Apache Kafka; a Tidemark source is always fenced",
			mirrorconfig.ErrSpec)
	case r.SkipFence || s.tidemark || len(s.list) == 0:
		return nil
	}
	var topics []string
	for _, p := range s.list {
		topics = append(topics, p.tp.Topic)
	}
	kind, means, otherwise := sourcefence.SizeLimit, sizefence.Settings, "If Kafka does not allow those settings, use --fence-acl. "
	if r.FenceACL {
		kind, means, otherwise = sourcefence.ACLs, "an ACL fence", ""
	} else {
		topics = append(topics, s.promotedEarlier()...)
	}
	s.fence, err = sourcefence.Plan(ctx, s.svc.env, s.link.Record(), r.AdminConfig, slices.Compact(topics), kind)
	if err != nil {
		return fmt.Errorf("mirror %s: nothing was changed: %w: cannot stop Kafka's producers with %s: %w. "+
			"%sIf you have stopped them all yourself, switch over with --no-fence", s.name, status.ErrState, means, err, otherwise)
	}
	return nil
}

// promotedEarlier returns the topics that have been failed over on their own. Their fence had to be removed for this one.
func (s *sides) promotedEarlier() (topics []string) {
	image := s.svc.env.Node.Image()
	for t := range image.TopicsByName() {
		if p, _ := image.Partition(t.ID, 0); p != nil && p.Writable && p.Mirror != nil && p.Mirror.Name == s.name {
			topics = append(topics, t.Record.Name)
		}
	}
	return topics
}

// hasACLFence reports whether the operator has chosen ACLs, and so expects producers that the route hook does not stop.
func (s *sides) hasACLFence() bool { return aclfence.HasACLs(s.fence) }

// unfencedWarning returns "" unless the source's producers are left to the operator.
func (s *sides) unfencedWarning() string {
	if !s.noFence || s.isCut() || s.cut == nil && s.willCut() {
		return ""
	}
	return "Nothing stops writes at the source, because you have chosen --no-fence. Stop its producers and keep them stopped: " +
		"what they write there after the switchover is not copied."
}

func (s *sides) fencePlan() []string {
	drain := fmt.Sprintf("%s would become writable here once the end offsets are unchanged for %s, within %s.",
		phrase.Count(len(s.list), "partition"), s.settle, s.timeout)
	if !s.hasACLFence() {
		return []string{fmt.Sprintf("Kafka would get %s on %s. Producers that still reach it then fail with MESSAGE_TOO_LARGE. %s",
			sizefence.Settings, phrase.Names(s.fence.Topics()), drain), sizefence.EarlierValues(s.fence.Limited)}
	}
	lines := []string{fmt.Sprintf("Kafka would get DENY Write for User:* on %s. Producers then fail with an authorization error; "+
		"super users are not stopped. %s", phrase.Names(s.fence.Denied), drain)}
	if len(s.fence.Open) > 0 {
		lines = append(lines, "These topics have no ACL. If Kafka allows everyone on such topics, "+
			"they also get ALLOW All for User:*, so that they stay readable: "+phrase.Names(s.fence.Open)+".",
			"That cannot be detected if the mirror's user is a super user. The fence then stops their consumers too.")
	}
	return lines
}

func (s *sides) fenceKept() []string {
	if s.fence == nil {
		return nil
	}
	return []string{fmt.Sprintf("The fence stays at Kafka until `tidemark mirror return %s` or `tidemark mirror unfence %s`.", s.name, s.name)}
}

// cancelFence lifts the fence of a failed switchover and says what became of it.
func (s *sides) cancelFence() string {
	env := s.svc.env
	if !s.hasSetFence {
		return "mirroring continues"
	}
	kept, err := sourcefence.Withdraw(env.Ctx, env, s.name, s.fence)
	switch {
	case err != nil:
		s.link.Spawn(func() { // the controller takes over only once the cancellation is recorded
			for err := err; err != nil && host.Sleep(s.link.Ctx, 5*time.Second); {
				_, err = sourcefence.Withdraw(s.link.Ctx, env, s.name, s.fence)
			}
		})
		return fmt.Sprintf("removing the fence failed and is being retried (%v)", err)
	case kept:
		return "the mirror has been failed over, so the fence stays"
	}
	return "the fence was removed, and mirroring continues"
}
