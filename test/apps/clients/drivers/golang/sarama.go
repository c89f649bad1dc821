//go:build kafka

package main

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
)

type saramaClient struct {
	settings
	topic    string
	producer sarama.AsyncProducer
}

func (c *saramaClient) open(kind, topic, id string) (err error) {
	c.topic = topic
	cfg, brokers := sarama.NewConfig(), []string{c.bootstrap}
	cfg.ClientID, cfg.Producer.Partitioner = c.name, sarama.NewManualPartitioner
	cfg.Producer.Return.Successes, cfg.Consumer.Return.Errors = true, true
	if c.tls != nil {
		cfg.Net.TLS.Enable, cfg.Net.TLS.Config = true, c.tls
		cfg.Net.SASL.Enable, cfg.Net.SASL.User, cfg.Net.SASL.Password = true, c.user, c.password
	}
	switch kind {
	case "classic":
		return c.join(brokers, id, cfg)
	case "assigned":
		return c.assign(brokers, cfg)
	case "transactional":
		cfg.Producer.Transaction.ID = id
		fallthrough
	case "idempotent":
		cfg.Producer.Idempotent, cfg.Producer.RequiredAcks, cfg.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
	}
	if c.producer, err = sarama.NewAsyncProducer(brokers, cfg); err == nil {
		go c.reportDeliveries()
	}
	return err
}

func (c *saramaClient) reportDeliveries() {
	for {
		select {
		case m := <-c.producer.Successes():
			c.delivered(m.Metadata.(string), nil)
		case e := <-c.producer.Errors():
			if value, ok := e.Msg.Metadata.(string); ok {
				c.delivered(value, e.Err)
			}
		}
	}
}

func (c *saramaClient) send(partition int32, value string) {
	c.producer.Input() <- &sarama.ProducerMessage{Topic: c.topic, Partition: partition, Value: sarama.StringEncoder(value), Metadata: value}
}

func (c *saramaClient) begin() error  { return c.producer.BeginTxn() }
func (c *saramaClient) commit() error { return c.classify(c.producer.CommitTxn()) }
func (c *saramaClient) abort() error  { return c.classify(c.producer.AbortTxn()) }

// classify marks an error as retriable if it has left the producer in no error state.
func (c *saramaClient) classify(err error) error {
	if err != nil && c.producer.TxnStatus()&sarama.ProducerTxnFlagInError == 0 {
		return errors.Join(errRetry, err)
	}
	return err
}

func (c *saramaClient) assign(brokers []string, cfg *sarama.Config) error {
	consumer, err := sarama.NewConsumer(brokers, cfg)
	if err != nil {
		return err
	}
	partitions, err := consumer.Partitions(c.topic)
	for _, p := range partitions {
		pc, err := consumer.ConsumePartition(c.topic, p, sarama.OffsetNewest)
		if err != nil {
			return err
		}
		go func() {
			for m := range pc.Messages() {
				c.report("read "+string(m.Value), nil)
			}
		}()
		go func() {
			for err := range pc.Errors() {
				c.report("error", err)
			}
		}()
	}
	return err
}

// join consumes in a loop, as sarama's documentation requires.
func (c *saramaClient) join(brokers []string, id string, cfg *sarama.Config) error {
	group, err := sarama.NewConsumerGroup(brokers, id, cfg)
	if err != nil {
		return err
	}
	go func() {
		for err := range group.Errors() {
			c.report("error", err)
		}
	}()
	go func() {
		for retry := time.Tick(200 * time.Millisecond); ; <-retry {
			if err := group.Consume(context.Background(), []string{c.topic}, c); err != nil {
				c.report("error", err)
			}
		}
	}()
	return nil
}

func (*saramaClient) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaClient) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaClient) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		c.report("read "+string(m.Value), nil)
		session.MarkMessage(m, "")
	}
	return nil
}
