package switchover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// The reverse direction of a switchover has the old side connect to this one. Where
// this one's listener wants TLS or a log-in, what that takes is the old side's own to
// know: no password is sent there. It is looked at before anything is closed.

// reverseLook bounds that look at the old side.
const reverseLook = 15 * time.Second

// reversal is what the old side is asked: a mirror of this cluster, of the same topics.
func (s *sides) reversal() *asked {
	rec := s.link.Record()
	q := &asked{ClusterID: s.svc.env.Node.ClusterID(), StartID: s.start, Attempt: s.attempt, Reverse: &mirrorconfig.Spec{
		Name: s.name + "-back", Bootstrap: s.svc.env.Node.Addresses(), Topics: rec.Topics, Exclude: rec.Exclude, Groups: rec.Groups, Settings: mirrorconfig.WithoutStartPosition(rec.Settings),
	}}
	for _, p := range s.list {
		q.add(p)
	}
	return q
}

// mayReverse refuses a switchover with a reverse direction that the old side says it
// can't take.
func (s *sides) mayReverse(ctx context.Context) error {
	if !s.svc.env.Secured || !s.tidemark {
		return nil
	}
	client, err := s.link.Source()
	if err != nil {
		return err
	}
	body, err := json.Marshal(s.reversal())
	if err != nil {
		return err
	}
	_, err = client.Verb(ctx, s.list[0].leader, askReverseLook, body, reverseLook)
	if refused, ok := errors.AsType[*source.Error](err); ok && refused.Code == source.Code(wire.ErrPolicyViolation) {
		return fmt.Errorf("mirror %s: the source could not become a mirror of this cluster, so nothing was changed: %w: %w", s.name, status.ErrState, err)
	}
	return nil
}

// reverse has the old side become a mirror of this cluster.
func (s *sides) reverse(ctx context.Context) string {
	if !s.tidemark {
		return "The source is not a Tidemark cluster, so it cannot become a mirror of this one. To go back later, use `tidemark mirror return`."
	}
	client, err := s.link.Source()
	if err != nil {
		return err.Error()
	}
	body, err := json.Marshal(s.reversal())
	if err == nil {
		err = s.askAny(ctx, client, askReverse, body, host.ForSize(s.svc.env.Node.Image(), peer.OperationTimeout))
	}
	if err != nil {
		return fmt.Sprintf("The old primary is not a mirror yet: %v. On that cluster, run `tidemark mirror failback %s-back`. If that mirror is missing or cannot log in here, first create it with --no-start, or alter it, with this cluster's credentials in --source-config.", err, s.name)
	}
	return fmt.Sprintf("The old primary now mirrors this cluster (mirror %s-back there).", s.name)
}

// askAny asks one broker of the old side, another one where that can't be reached: each has
// all of them do their part, and asked twice it is one order.
func (s *sides) askAny(ctx context.Context, client host.Source, what string, body []byte, patience time.Duration) (err error) {
	var asked []types.BrokerID
	for _, p := range s.list {
		if slices.Contains(asked, p.leader) {
			continue
		}
		asked = append(asked, p.leader)
		if _, err = client.Verb(ctx, p.leader, what, body, patience); err == nil || !source.IsRetriable(err) {
			return err
		}
	}
	return err
}

// lookReverse tries, at the old side, whether the new one can be reached as a mirror would.
func (svc *Service) lookReverse(ctx context.Context, q *asked) error {
	if q.Reverse == nil {
		return wire.Errorf(wire.ErrInvalidRequest, "the request specifies no mirror")
	}
	wayOut := fmt.Sprintf("before the switchover, run on the source: tidemark mirror create %s --no-start --source %s --source-config FILE",
		q.Reverse.Name, strings.Join(q.Reverse.Bootstrap, ","))
	rec, err := q.Reverse.Record(svc.env.Config.Mirror)
	if e, exists := svc.env.Node.Image().Mirror(q.Reverse.Name); exists {
		rec, err = *e.Record, nil
		wayOut = fmt.Sprintf("run on the source: tidemark mirror alter %s --source-config FILE", q.Reverse.Name)
	}
	if err == nil {
		err = svc.tryReach(ctx, &rec, q.ClusterID)
	}
	if err != nil {
		return wire.Errorf(wire.ErrPolicyViolation, "reverse mirror %s cannot connect: %v; %s", q.Reverse.Name, err, wayOut)
	}
	return nil
}

// tryReach connects as a mirror would and looks whose cluster it is.
func (svc *Service) tryReach(ctx context.Context, rec *meta.MirrorRecord, clusterID string) error {
	ctx, cancel := clock.WithTimeout(ctx, reverseLook)
	defer cancel()
	client, done, err := svc.env.ClientOf(rec)
	if err != nil {
		return err
	}
	defer done()
	md, err := client.Metadata(ctx, nil)
	if err == nil && md.ClusterID != clusterID {
		err = fmt.Errorf("%s is cluster %s, not %s", strings.Join(rec.Bootstrap, ","), md.ClusterID, clusterID)
	}
	return err
}

// takeReverse makes this cluster's fenced partitions a mirror of the cluster that
// fenced them. Only who holds the fence may ask.
func (svc *Service) takeReverse(ctx context.Context, q *asked) error {
	if q.Reverse == nil {
		return wire.Errorf(wire.ErrInvalidRequest, "the request specifies no mirror")
	}
	image := svc.env.Node.Image()
	var topics []string
	for _, t := range q.Topics {
		for _, n := range t.Partitions {
			rec, _ := image.Partition(t.ID, n)
			isDone := rec != nil && host.IsRunningMirror(image, rec, q.Reverse.Name) && rec.Mirror.SourceClusterID == q.ClusterID // asked once more
			if !isDone && !q.holdsFence(rec) {
				return wire.Errorf(wire.ErrPolicyViolation, "%s-%d is not fenced for generation %s of cluster %s", t.Name, n, q.StartID, q.ClusterID)
			}
		}
		topics = append(topics, t.Name)
	}
	switch err := svc.deps.Create(ctx, mirrorconfig.FromEarliest(*q.Reverse)); {
	case errors.Is(err, status.ErrExists):
		// It may be of another cluster, of which this one has a copy, too.
		if e, ok := svc.env.Node.Image().Mirror(q.Reverse.Name); ok {
			if err := svc.tryReach(ctx, e.Record, q.ClusterID); err != nil {
				return wire.Errorf(wire.ErrPolicyViolation, "mirror %s already exists and does not connect to cluster %s: %v", q.Reverse.Name, q.ClusterID, err)
			}
		}
	case err != nil:
		return wire.Errorf(wire.ErrInvalidRequest, "%v", err)
	}
	if err := svc.deps.Reverse(ctx, q.Reverse.Name, topics); err != nil {
		return wire.Errorf(wire.ErrPolicyViolation, "%v", err)
	}
	return nil
}
