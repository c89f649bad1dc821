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
	"tidemark/internal/mirror/status"
)

// planACLFence checks the ACL fence that a request asks for.
func (s *sides) planACLFence(ctx context.Context, r status.SwitchoverRequest) (err error) {
	switch {
	case !r.FenceACL && len(r.AdminConfig) > 0:
		return fmt.Errorf("%w: --admin-config applies only with --fence-acl", mirrorconfig.ErrSpec)
	case !r.FenceACL:
		return nil
	case s.tidemark:
		return fmt.Errorf("%w: --fence-acl is for Apache Kafka; a Tidemark source is always fenced", mirrorconfig.ErrSpec)
	}
	var topics []string
	for _, p := range s.list {
		topics = append(topics, p.tp.Topic)
	}
	if s.aclFence, err = aclfence.Plan(ctx, s.svc.env, s.link.Record(), r.AdminConfig, slices.Compact(topics)); err != nil {
		return fmt.Errorf("mirror %s: cannot set an ACL fence: %w: %w", s.name, err, status.ErrState)
	}
	return nil
}

func (s *sides) aclFencePlan() []string {
	lines := []string{fmt.Sprintf("Kafka would get DENY Write for User:* on %s. Producers then fail with an authorization error; super users are not stopped. "+
		"%d partitions would become writable here once their end offsets are unchanged for %s, within %s.",
		phrase.Names(s.aclFence.Denied), len(s.list), s.settle, s.timeout)}
	if len(s.aclFence.Open) > 0 {
		lines = append(lines, "These topics have no ACL. If Kafka allows everyone on such topics, they also get ALLOW All for User:*, so that they stay readable: "+phrase.Names(s.aclFence.Open)+".")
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
