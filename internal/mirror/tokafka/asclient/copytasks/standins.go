package copytasks

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// Without direct markers, each open transaction of a partition is replayed under a transactional
// id of its own. Kafka's coordinators remember their producer ids and epochs across our restarts.

const markerTimeout = 30 * time.Second

var errStandInLost = errors.New("a transactional id of the return has expired at Kafka")

// loadStandIns describes the partition's transactional ids, up to the first unused one.
func (t *target) loadStandIns() error {
	for n := len(t.standIns); n == 0 || t.standIns[n-1].ID != types.NoProducer; n++ {
		s, err := t.Client.FindTransactor(t.Ctx, fmt.Sprintf("%s%s-%s-%d", planrecord.TransactionalPrefix, t.ret.ID, t.TopicPartition, n))
		if err == nil {
			err = t.awaitMarker(s)
		}
		if err != nil {
			return err
		}
		t.standIns = append(t.standIns, s)
	}
	return nil
}

func (t *target) standIn(id types.ProducerID) (*source.Transactor, error) {
	err := t.loadStandIns()
	if i := slices.IndexFunc(t.standIns, func(s *source.Transactor) bool { return s.ID == id }); i >= 0 && err == nil {
		return t.standIns[i], nil
	}
	return nil, err
}

// awaitMarker updates s once its coordinator has no marker left to write.
func (t *target) awaitMarker(s *source.Transactor) error {
	for began := clock.Now(t.Ctx); ; {
		if err := t.Client.DescribeTransactor(t.Ctx, s); err != nil || !strings.HasPrefix(s.State, "Prepare") {
			return err
		}
		if waited := clock.Since(t.Ctx, began); waited > markerTimeout || !host.Sleep(t.Ctx, time.Millisecond+waited/10) {
			return fmt.Errorf("transaction %s is still in state %s at Kafka", s.Name, s.State)
		}
	}
}

func (t *target) expectEnd(at types.Offset) error {
	kafka, err := t.Log()
	if err == nil && kafka.End != at {
		err = fmt.Errorf("the log at Kafka ends at offset %d instead of %d", kafka.End, at)
	}
	return err
}

// beginCoordinated gives an idle stand-in a new epoch, which fences a late EndTxn or marker of
// its previous transaction, and adds the partition.
func (t *target) beginCoordinated(l *writeback.LogState) (types.ProducerID, int16, error) {
	if err := t.loadStandIns(); err != nil {
		return 0, 0, err
	}
	if !t.began { // a marker from before a crash may have landed since the log was read
		if err := t.expectEnd(l.Next); err != nil {
			return 0, 0, err
		}
		t.began = true
	}
	s := t.standIns[slices.IndexFunc(t.standIns, func(s *source.Transactor) bool {
		_, busy := l.Open[s.ID]
		return !busy && (s.Epoch < writeback.LastEpoch || s.IsOngoing())
	})]
	// A transaction that was begun before a crash is still empty. A new epoch would abort it with a marker.
	if !s.IsOngoing() {
		if err := t.Client.InitTransactor(t.Ctx, s); err != nil {
			return 0, 0, err
		}
	}
	return s.ID, s.Epoch, t.Client.BeginTransaction(t.Ctx, s, t.TopicPartition)
}

func (t *target) endCoordinated(id types.ProducerID, commit bool) error {
	s, err := t.standIn(id)
	if err = cmp.Or(err, t.Leading()); err != nil || s == nil {
		return cmp.Or(err, errStandInLost)
	}
	if err := t.Client.EndTransaction(t.Ctx, s, commit); err != nil {
		return err
	}
	return t.awaitMarker(s)
}
