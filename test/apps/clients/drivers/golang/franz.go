//go:build kafka

package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

type franzClient struct {
	settings
	cl *kgo.Client
}

func (c *franzClient) open(kind, topic, id string) (err error) {
	opts := []kgo.Opt{kgo.SeedBrokers(c.bootstrap), kgo.ClientID(c.name), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	opts = append(opts, kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, func() string { return time.Now().Format("15:04:05.000 ") + c.name + " " })))
	if c.tls != nil {
		opts = append(opts, kgo.DialTLSConfig(c.tls), kgo.SASL(plain.Auth{User: c.user, Pass: c.password}.AsMechanism()))
	}
	switch kind {
	case "transactional":
		opts = append(opts, kgo.TransactionalID(id))
	case "classic":
		opts = append(opts, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(id))
	case "share":
		opts = append(opts, kgo.ConsumeTopics(topic), kgo.ShareGroup(id))
	case "assigned":
		opts = append(opts, kgo.ConsumeTopics(topic))
	}
	if c.cl, err = kgo.NewClient(opts...); err != nil {
		return err
	}
	switch kind {
	case "transactional":
		_, _, err = c.cl.ProducerID(context.Background())
	case "classic", "assigned", "share":
		go c.consume()
	}
	return err
}

func (c *franzClient) consume() {
	for {
		fetches := c.cl.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { c.report("error", err) })
		fetches.EachRecord(func(r *kgo.Record) { c.report("read "+string(r.Value), nil) })
	}
}

func (c *franzClient) send(partition int32, value string) {
	record := &kgo.Record{Partition: partition, Key: []byte(value), Value: []byte(value)}
	c.cl.Produce(context.Background(), record, func(_ *kgo.Record, err error) { c.delivered(value, err) })
}

func (c *franzClient) begin() error { return c.cl.BeginTransaction() }

// commit reports an unknown outcome once franz-go has used up its own retries: it rejects a second commit.
func (c *franzClient) commit() error {
	err := c.cl.EndTransaction(context.Background(), kgo.TryCommit)
	if code, ok := errors.AsType[*kerr.Error](err); err != nil && (!ok || code.Retriable || code == kerr.UnknownServerError) {
		return errors.Join(errUnknown, err)
	}
	return err
}

func (c *franzClient) abort() error {
	return errors.Join(c.cl.AbortBufferedRecords(context.Background()), c.cl.EndTransaction(context.Background(), kgo.TryAbort))
}
