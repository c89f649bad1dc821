//go:build kafka

package main

import (
	"context"
	"errors"

	"github.com/segmentio/kafka-go"
)

// kafkaGoClient is a consumer of segmentio/kafka-go, without security.
type kafkaGoClient struct{ settings }

func (c *kafkaGoClient) open(kind, topic, id string) error {
	config := kafka.ReaderConfig{Brokers: []string{c.bootstrap}, Topic: topic, Dialer: &kafka.Dialer{ClientID: c.name}}
	if kind == "classic" {
		config.GroupID = id
		go c.consume(kafka.NewReader(config))
		return nil
	}
	partitions, err := config.Dialer.LookupPartitions(context.Background(), "tcp", c.bootstrap, topic)
	for _, p := range partitions {
		config.Partition = p.ID
		go c.consume(kafka.NewReader(config))
	}
	return err
}

// consume avoids ReadMessage, which drops a record if its commit fails.
func (c *kafkaGoClient) consume(reader *kafka.Reader) {
	for {
		message, err := reader.FetchMessage(context.Background())
		if err != nil {
			c.report("error", err)
			continue
		}
		c.report("read "+string(message.Value), nil)
		if reader.Config().GroupID == "" {
			continue
		}
		if err := reader.CommitMessages(context.Background(), message); err != nil {
			c.report("error", err)
		}
	}
}

func (c *kafkaGoClient) send(_ int32, value string) { c.delivered(value, errors.ErrUnsupported) }

func (c *kafkaGoClient) begin() error { return errors.ErrUnsupported }

func (c *kafkaGoClient) commit() error { return errors.ErrUnsupported }

func (c *kafkaGoClient) abort() error { return errors.ErrUnsupported }
