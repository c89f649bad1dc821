package driving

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

// withKafka runs a step with a connection.
func (d *operation) withKafka(ctx context.Context, run step) (err error) {
	d.kafka, err = d.connect()
	if err != nil {
		return err
	}
	err = run(ctx)
	nearsCutover := d.ret.Phase == meta.ReturnVerifying || d.ret.Phase == meta.ReturnDraining
	if err == nil && nearsCutover {
		d.passOn(spareClient{to: tasks.ConnectionOf(d.ret), kafka: d.kafka})
	} else {
		d.kafka.Close()
	}
	return err
}

func (d *operation) connect() (source.Writer, error) {
	select {
	case spare := <-d.shown.spare:
		if reflect.DeepEqual(spare.to, tasks.ConnectionOf(d.ret)) {
			return spare.kafka, nil
		}
		spare.kafka.Close()
	default:
	}
	return d.env.DialWriter(d.ret.Bootstrap, d.ret.ClientConfig, d.ret.ClusterID)
}

func (d *operation) passOn(spare spareClient) {
	started := d.env.TryStart(func() {
		ctx, cancel := context.WithTimeout(d.env.Ctx, spareTime)
		defer cancel()
		select {
		case d.shown.spare <- spare:
		case <-ctx.Done():
			spare.kafka.Close()
		}
	})
	if !started {
		spare.kafka.Close()
	}
}

// isForbidden reports whether Kafka does not offer a request, or does not allow it.
func isForbidden(err error) bool {
	return kafkaadmin.IsRefusal(err) || errors.Is(err, source.ErrTooOld)
}
