package running

import (
	"context"
	"errors"
	"reflect"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// spareTime is how long a spareClient stays open for the next driver.
const spareTime = 5 * time.Second

// spareClient is a connected client of Kafka that one driver passes to the next. Applications wait during the cutover, and
// connecting to a distant, secured Kafka takes about a second.
type spareClient struct {
	to    tasks.Connection
	kafka source.Writer
}

// WithKafka runs a step with a connection, unless an earlier write can still take effect at Kafka.
func (d *Operation) WithKafka(ctx context.Context, run Step) (err error) {
	d.Kafka, err = d.connect()
	if err != nil {
		return err
	}
	err = d.checkEarlierWrites(ctx)
	if err == nil {
		d.isInStep = true
		err = run(ctx)
		d.isInStep = false
	}
	nearsCutover := d.Ret.Phase == meta.ReturnVerifying || d.Ret.Phase == meta.ReturnDraining
	if err == nil && nearsCutover {
		d.passOn(spareClient{to: tasks.ConnectionOf(d.Ret), kafka: d.Kafka})
	} else {
		d.Kafka.Close()
	}
	return err
}

func (d *Operation) connect() (source.Writer, error) {
	select {
	case spare := <-d.Progress.spare:
		if reflect.DeepEqual(spare.to, tasks.ConnectionOf(d.Ret)) {
			return spare.kafka, nil
		}
		spare.kafka.Close()
	default:
	}
	return d.Env.DialWriter(d.Ret.Bootstrap, d.Ret.ClientConfig, d.Ret.ClusterID)
}

func (d *Operation) passOn(spare spareClient) {
	started := d.Env.TryStart(func() {
		ctx, cancel := context.WithTimeout(d.Env.Ctx, spareTime)
		defer cancel()
		select {
		case d.Progress.spare <- spare:
		case <-ctx.Done():
			spare.kafka.Close()
		}
	})
	if !started {
		spare.kafka.Close()
	}
}

// IsForbidden reports whether Kafka does not offer a request, or does not allow it.
func IsForbidden(err error) bool {
	return kafkaadmin.IsRefusal(err) || errors.Is(err, source.ErrTooOld)
}
