package planning

import (
	"context"
	"errors"
	"slices"
	"strings"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// hasOtherTransactors reports whether Kafka has topics outside the operation, and applications may be running transactions
// there. Those that have begun none since the failover do not count, because they have moved here.
func (r *reader) hasOtherTransactors(ctx context.Context) (bool, error) {
	hasOtherTopics, err := kafkaadmin.MayHaveOtherTopics(ctx, r.kafka, r.topics)
	if err != nil || !hasOtherTopics {
		return false, err
	}
	for _, kafka := range []source.Writer{r.kafka, r.mirror} {
		probe := &source.Transactor{Name: "no-such-id.tidemark", Coordinator: types.NoBroker}
		err := kafka.DescribeTransactor(ctx, probe)
		if code := source.CodeOf(err); code == errcode.TransactionalIDAuthorizationFailed || errors.Is(err, source.ErrAuth) {
			continue
		}
		return hasTransactedSince(ctx, kafka, r.lastFailover())
	}
	return true, nil // neither user sees all ids
}

// lastFailover is 0 unless the topics are writable here.
func (r *reader) lastFailover() (at types.Millis) {
	for _, name := range r.topics {
		if t, exists := r.image.TopicByName(name); exists {
			if rec, _ := r.image.Partition(t.ID, 0); rec.LastPromotion() != nil && rec.Writable {
				at = max(at, rec.LastPromotion().At)
			}
		}
	}
	return at
}

func hasTransactedSince(ctx context.Context, kafka source.Writer, since types.Millis) (bool, error) {
	listed, err := kafka.AllTransactors(ctx)
	if errors.Is(err, source.ErrTooOld) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	listed = slices.DeleteFunc(listed, func(t source.Transactor) bool { return strings.HasPrefix(t.Name, planrecord.TransactionalPrefix) })
	err = source.Overlap(ctx, len(listed), source.RequestsAtOnce, func(i int) error { return kafka.DescribeTransactor(ctx, &listed[i]) })
	return slices.ContainsFunc(listed, func(t source.Transactor) bool { return t.StartedAt > since }), err
}
