package demo

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker"
	"tidemark/internal/broker/mirror"
	"tidemark/internal/console"
)

const trafficEvery = 200 * time.Millisecond

// live restores the source and the mirror, and keeps both clusters busy for a visitor to the
// console until ctx ends.
func (s *story) live(ctx context.Context) (err error) {
	if s.source, err = s.openNode(ctx, "source", s.sourceAddr); err != nil {
		return fmt.Errorf("restart the source: %w", err)
	}
	if s.atSource, err = connect(s.sourceAddr); err != nil {
		return err
	}
	if err := until(ctx, "undo the failover", func() error { return s.rollBack(ctx) }); err != nil {
		return err
	}
	if err := s.caughtUp(ctx, allTopics()...); err != nil {
		return err
	}
	s.say("\nThe source is back, the failover is undone, and a producer is writing.")
	for _, node := range []struct {
		role string
		*broker.Broker
	}{{"source", s.source}, {"standby", s.standby}} {
		ln, err := console.Listen("127.0.0.1:0")
		if err != nil {
			return err
		}
		server, err := console.Serve(ln, console.NodeOf(node.Broker), console.Access{}, s.logger)
		if err != nil {
			return errors.Join(err, ln.Close())
		}
		defer server.Close(ctx) // ctx has ended by then, so open requests are cut off
		s.say("  %-8s Kafka %s, console http://%s/", node.role, node.KafkaAddr(), server.Addr())
	}
	s.say("Open the standby's console and fail over. Press Ctrl-C to stop.")
	s.produce(ctx)
	return nil
}

func (s *story) rollBack(ctx context.Context) error {
	request := mirror.PreviewRequest{Rollback: true}
	preview, err := s.standby.Mirrors().Preview(ctx, mirrorName, request)
	if err != nil {
		return err
	}
	_, err = s.standby.Mirrors().Failback(ctx, mirrorName, mirror.FailbackRequest{PreviewRequest: request, Plan: preview.Plan})
	return err
}

// produce writes to the source. After a failover it writes one round to the standby and then
// pauses, because every further write would outdate the visitor's failback plan.
func (s *story) produce(ctx context.Context) {
	tick := time.NewTicker(trafficEvery)
	defer tick.Stop()
	for round, moved := 0, false; ; round++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		st, err := s.standby.Mirrors().Status(ctx, mirrorName)
		switch {
		case err != nil || st.State == "STOPPING":
		case st.State != "STOPPED":
			moved = false
			_ = writeRound(ctx, s.atSource, round) // a switchover fences the source
		case !moved && writeRound(ctx, s.atStandby, round) == nil:
			moved = true
			s.say("Failed over: the producer wrote to %s on the standby, and waits for a failback.", groupTopic)
		}
	}
}

func writeRound(ctx context.Context, cl *kgo.Client, round int) error {
	records := make([]*kgo.Record, 30+int(20*math.Sin(float64(round)/40)))
	for i := range records {
		records[i] = &kgo.Record{Topic: groupTopic, Partition: int32(i % codecPartitions),
			Key: fmt.Appendf(nil, "order-%d-%d", round, i), Value: fmt.Appendf(nil, `{"item":%d,"quantity":%d}`, round%priceKeys, 1+i%5)}
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}
