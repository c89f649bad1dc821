package switchover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// planACLFence checks that the source can be fenced with ACLs. That is the default for a source that has an
// authorizer, unless it fences itself or the route hook disconnects its clients.
func (s *sides) planACLFence(ctx context.Context, r status.SwitchoverRequest) (err error) {
	s.noFence = r.SkipFence
	switch {
	case r.SkipFence && (r.FenceACL || len(r.AdminConfig) > 0):
		return fmt.Errorf("%w: --no-fence cannot be combined with --fence-acl or --admin-config", mirrorconfig.ErrSpec)
	case s.tidemark && (r.FenceACL || r.SkipFence):
		return fmt.Errorf("%w: --fence-acl and --no-fence are for Apache Kafka; a Tidemark source is always fenced",
			mirrorconfig.ErrSpec)
	case r.FenceACL:
	case r.SkipFence || s.tidemark || s.willCut() || !s.mayHaveAuthorizer(ctx):
		return nil
	}
	var topics []string
	for _, p := range s.list {
		topics = append(topics, p.tp.Topic)
	}
	if s.aclFence, err = aclfence.Plan(ctx, s.svc.env, s.link.Record(), r.AdminConfig, slices.Compact(topics)); err != nil {
		return fmt.Errorf("mirror %s: nothing was changed: %w: cannot stop Kafka's producers with an ACL fence: %w. "+
			"If you have stopped them all yourself, switch over with --no-fence", s.name, status.ErrState, err)
	}
	return nil
}

// aclLister is a source that may have ACLs.
type aclLister interface {
	ACLs(ctx context.Context) ([]source.ACL, error)
}

// mayHaveAuthorizer is false only if the source says that it has no ACLs.
func (s *sides) mayHaveAuthorizer(ctx context.Context) bool {
	lister, canList := s.link.Client.(aclLister)
	if !canList {
		return false
	}
	_, err := lister.ACLs(ctx)
	return source.CodeOf(err) != errcode.SecurityDisabled && !errors.Is(err, source.ErrTooOld)
}

// unfencedWarning returns "" unless the source's producers are left to the operator.
func (s *sides) unfencedWarning() string {
	if s.tidemark || s.aclFence != nil || s.isCut() || s.cut == nil && s.willCut() {
		return ""
	}
	why := "Kafka has no authorizer and no route hook disconnects its clients"
	if s.noFence {
		why = "you have chosen --no-fence"
	}
	return "Nothing stops writes at the source, because " + why + ". Stop its producers and keep them stopped: " +
		"what they write there after the switchover is not copied."
}

func (s *sides) aclFencePlan() []string {
	lines := []string{fmt.Sprintf("Kafka would get DENY Write for User:* on %s. Producers then fail with an authorization error; super users are not stopped. "+
		"%d partitions would become writable here once their end offsets are unchanged for %s, within %s.",
		phrase.Names(s.aclFence.Denied), len(s.list), s.settle, s.timeout)}
	if len(s.aclFence.Open) > 0 {
		lines = append(lines, "These topics have no ACL. If Kafka allows everyone on such topics, "+
			"they also get ALLOW All for User:*, so that they stay readable: "+phrase.Names(s.aclFence.Open)+".",
			"That cannot be detected if the mirror's user is a super user. The fence then stops their consumers too.")
	}
	return lines
}

func (s *sides) aclFenceKept() []string {
	if s.aclFence == nil {
		return nil
	}
	return []string{fmt.Sprintf("The ACL fence stays at Kafka until `tidemark mirror return %s` or `tidemark mirror unfence %s`.", s.name, s.name)}
}

// cancelACLFence lifts the fence of a failed switchover and says what became of it.
func (s *sides) cancelACLFence() string {
	env := s.svc.env
	kept, err := aclfence.Cancel(env.Ctx, env, s.name, s.aclFence.ID)
	switch {
	case err != nil:
		s.link.Spawn(func() { // the controller takes over only once the cancellation is recorded
			for err := err; err != nil && host.Sleep(s.link.Ctx, 5*time.Second); {
				_, err = aclfence.Cancel(s.link.Ctx, env, s.name, s.aclFence.ID)
			}
		})
		return fmt.Sprintf("removing the ACL fence failed and is being retried (%v)", err)
	case kept:
		return "the mirror has been failed over, so the ACL fence stays"
	}
	return "the ACL fence was removed, and mirroring continues"
}
