// Package twin compares a cluster with its twin: a Kafka that never failed, and that got the same operations.
// It imports nothing from the product.
package twin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/scenarios/judge"
)

// ID identifies a written record on both clusters, wherever it lies.
type ID int

// Header returns the value of the header that gives a record its ID.
func (id ID) Header() string { return fmt.Sprintf("#%d#", id) }

// IDOf returns the ID in a record's headers, or 0 for a record that no client has written.
func IDOf(headers string) (id ID) {
	_, _ = fmt.Sscanf(headers, "#%d#", &id)
	return id
}

// Record is a committed record. Its key is empty if it has none.
type Record struct {
	ID        ID
	Offset    int64
	Key       string
	Value     string
	Tombstone bool
}

// Position is where a group continues.
type Position struct {
	Offset int64
	// Done is the number of offsets after Offset that the group has finished out of order, as Confluent's
	// Parallel Consumer notes in a commit's metadata.
	Done int64
}

const donePrefix = "done="

// Metadata returns the commit's metadata.
func (p Position) Metadata() string {
	if p.Done == 0 {
		return ""
	}
	return fmt.Sprint(donePrefix, p.Done)
}

func (p Position) reads(r Record) bool { return r.Offset == p.Offset || r.Offset > p.Offset+p.Done }

// Partition is what consumers get from a partition.
type Partition struct {
	End     int64
	Records []Record
	Groups  map[string]Position
}

// Setting is a topic setting that is in force.
type Setting struct {
	Value string
	// Own is set if it comes from the topic, and not from a default of the brokers.
	Own bool
}

// Topic is what clients see of a topic.
type Topic struct {
	Partitions []Partition
	Settings   map[string]Setting
}

// View is what applications can see of a cluster.
type View struct {
	Topics map[string]Topic
	// Facts are compared as they are, such as ACL decisions and quotas.
	Facts map[string]string
}

// Scope selects one scenario's part of a cluster.
type Scope struct {
	Topic func(name string) bool
	// Groups are consumer groups, and ShareGroup is a share group or empty.
	Groups     []string
	ShareGroup string
}

// Read returns a cluster's topics, records and group positions.
func Read(ctx context.Context, c judge.Client, scope Scope) (View, error) {
	v := View{Topics: map[string]Topic{}, Facts: map[string]string{}}
	listed, err := c.Topics(ctx)
	if err != nil {
		return v, err
	}
	for _, t := range listed {
		if !scope.Topic(*t.Topic) {
			continue
		}
		v.Topics[*t.Topic], err = readTopic(ctx, c, *t.Topic, len(t.Partitions), scope.ShareGroup)
		if err != nil {
			return v, fmt.Errorf("%s: %w", *t.Topic, err)
		}
	}
	for _, group := range scope.Groups {
		if err := v.readGroup(ctx, c, group); err != nil {
			return v, fmt.Errorf("group %s: %w", group, err)
		}
	}
	return v, nil
}

// ReadSettings returns a topic's settings.
func ReadSettings(ctx context.Context, c judge.Client, topic string) (map[string]Setting, error) {
	described, err := c.Admin().DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, err
	}
	settings := map[string]Setting{}
	for _, config := range described[0].Configs {
		settings[config.Key] = Setting{config.MaybeValue(), config.Source == kmsg.ConfigSourceDynamicTopicConfig}
	}
	return settings, described[0].Err
}

func readTopic(ctx context.Context, c judge.Client, name string, partitions int, shareGroup string) (t Topic, err error) {
	for n := range int32(partitions) {
		p, err := ReadPartition(ctx, c, name, n)
		if err != nil {
			return t, err
		}
		t.Partitions = append(t.Partitions, p)
	}
	if shareGroup != "" {
		start, err := c.StartOffset(ctx, shareGroup, name, 0)
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return t, err
		}
		if err == nil && start >= 0 {
			t.Partitions[0].Groups[shareGroup] = Position{Offset: start}
		}
	}
	t.Settings, err = ReadSettings(ctx, c, name)
	return t, err
}

// ReadPartition returns a partition without its groups.
func ReadPartition(ctx context.Context, c judge.Client, topic string, partition int32) (Partition, error) {
	log, err := c.Read(ctx, topic, partition, 0)
	p := Partition{End: log.End, Groups: map[string]Position{}}
	for _, r := range slices.DeleteFunc(log.Records, func(r judge.Record) bool { return r.Offset < log.Start }) {
		p.Records = append(p.Records, Record{IDOf(r.Header), r.Offset, string(r.Key), string(r.Value), r.Value == nil})
	}
	return p, err
}

func (v View) readGroup(ctx context.Context, c judge.Client, group string) error {
	offsets, err := c.Admin().FetchOffsets(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil
	}
	for _, o := range offsets.Sorted() {
		partitions := v.Topics[o.Topic].Partitions
		if o.At < 0 || int(o.Partition) >= len(partitions) {
			continue
		}
		position := Position{Offset: o.At}
		if done, found := strings.CutPrefix(o.Metadata, donePrefix); found {
			position.Done, _ = strconv.ParseInt(done, 10, 64)
		}
		partitions[o.Partition].Groups[group] = position
	}
	return err
}
