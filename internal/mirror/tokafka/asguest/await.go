package asguest

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
)

// reportPoll is how often a wait notices that no report has come.
const reportPoll = 500 * time.Millisecond

// verdict is what a report means for a step.
type verdict struct {
	isDone bool
	// obstacle is nil while the guest only needs more time. It may be permanent.
	obstacle error
}

// await checks the reports of a registered guest that arrive from now on, until one ends the step. The status shows their
// obstacles meanwhile.
func (d *Return) await(ctx context.Context, check func(report) verdict) error {
	began, seen := clock.Now(ctx), d.desk.newest().sequence
	checkedAt := began
	var v verdict
	for {
		r, wasBlocked := d.desk.newest(), v.obstacle != nil
		switch now := clock.Now(ctx); {
		case !r.isFresh(now) && (r.sequence > 0 || now.Sub(began) >= reportPoll):
			v.obstacle = fmt.Errorf("waiting for the guest: run `tidemark mirror return %s --broker-config FILE` at Kafka's site",
				d.Mirror.Name)
		case r.sequence == seen:
		case r.BrokerEpoch <= 0 || r.Waiting != "":
			v.obstacle = fmt.Errorf("waiting for the guest: %s", cmp.Or(r.Waiting, "it is registering with Kafka's controller"))
		default:
			v = check(r)
		}
		seen = r.sequence
		if now := clock.Now(ctx); !r.isFresh(now) && now.Sub(checkedAt) >= reportLife { // a running guest notices that itself
			checkedAt = now
			if err := d.checkNotTakenBack(ctx); halts.IsPermanent(err) {
				return err
			}
		}
		if halts.IsPermanent(v.obstacle) {
			return v.obstacle
		}
		if v.obstacle != nil || wasBlocked {
			d.Progress.Wait(v.obstacle, false)
		}
		if v.isDone {
			return nil
		}
		if _, err := clock.Wait(ctx, reportPoll, d.desk.arrived); err != nil {
			return cmp.Or(v.obstacle, err) // a cutover that times out names the cause
		}
	}
}

// tally sums up what a report says of a step's partitions.
type tally struct {
	pending, blocked int
	first            takeover.Obstacle
	firstOf          types.TopicPartition
}

func (t *tally) add(tp types.TopicPartition, isDone bool, o takeover.Obstacle) {
	if isDone && o.Halt == "" {
		return
	}
	t.pending++
	if o == (takeover.Obstacle{}) {
		return
	}
	if t.blocked == 0 || t.first.Halt == "" && o.Halt != "" {
		t.first, t.firstOf = o, tp
	}
	t.blocked++
}

func (t *tally) verdict() verdict {
	if t.blocked == 0 {
		return verdict{isDone: t.pending == 0}
	}
	err := fmt.Errorf("%s: %s", t.firstOf, t.first.Text)
	if t.blocked > 1 {
		err = fmt.Errorf("%w (%d partitions in all)", err, t.blocked)
	}
	if t.first.Halt != "" {
		err = halts.Errorf(t.first.Halt, "%w", err)
	}
	return verdict{obstacle: err}
}
