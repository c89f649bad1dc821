// Package rebalance applies the assignments of core/control/balance through Kafka's admin API.
// It keeps no state: a new plan includes the reassignments in progress, and so resumes them.
package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/control/balance"
)

const defaultFactor = 3

// Options select what to rebalance.
type Options struct {
	// Topics is empty for all topics.
	Topics []string
	// Ignore matches topics that are neither moved nor counted.
	Ignore func(topic string) bool
	// Factor is the least number of replicas; 0 means three, or one per broker if there are fewer.
	Factor int
}

// Move is a partition that gets other replicas or another leader.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	// Bytes is the partition's size times the number of new replicas.
	Bytes int64 `json:"bytes"`
}

func (m Move) added() []int32 { return without(m.To, m.From) }

// Plan is what a rebalance has left to do.
type Plan struct {
	Moves []Move `json:"moves"`
	Bytes int64  `json:"bytes"`
	// Blocked topics reject writes with acks=all until a new replica has caught up.
	Blocked []string `json:"blocked,omitempty"`
	// Throttled topics already have a follower throttle.
	Throttled []string `json:"throttled,omitempty"`

	adm     *kadm.Client
	brokers []int32
	down    []int32
}

// New plans a rebalance and changes nothing.
func New(ctx context.Context, adm *kadm.Client, o Options) (*Plan, error) {
	cluster, err := adm.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	racks := map[int32]string{}
	for _, b := range cluster.Brokers {
		if racks[b.NodeID] = ""; b.Rack != nil {
			racks[b.NodeID] = *b.Rack
		}
	}
	selected, err := o.check(cluster, racks)
	if err != nil {
		return nil, err
	}
	p := &Plan{Moves: []Move{}, adm: adm, brokers: cluster.Brokers.NodeIDs()}
	if len(selected) == 0 {
		return p, nil
	}
	moving, err := adm.ListPartitionReassignments(ctx, selected.TopicsSet())
	if err != nil {
		return nil, err
	}
	sizes, err := p.sizes(ctx, selected.TopicsSet())
	if err != nil {
		return nil, err
	}
	var details []kadm.PartitionDetail
	var partitions []balance.Partition
	for _, t := range cluster.Topics.Sorted() {
		for _, d := range t.Partitions.Sorted() {
			if target := without(d.Replicas, moving[d.Topic][d.Partition].RemovingReplicas); len(target) > 0 && !o.Ignore(d.Topic) {
				details = append(details, d)
				partitions = append(partitions, balance.Partition{Topic: d.Topic, Replicas: target, Fixed: !selected.Has(d.Topic)})
			}
		}
	}
	o.Factor = cmp.Or(o.Factor, defaultFactor)
	for i, to := range balance.Plan(racks, partitions, o.Factor) {
		d := details[i]
		m := Move{Topic: d.Topic, Partition: d.Partition, From: without(d.Replicas, moving[d.Topic][d.Partition].AddingReplicas), To: to}
		if !partitions[i].Fixed && (!slices.Equal(m.From, to) || d.Leader != to[0]) {
			m.Bytes = sizes[replica{d.Topic, d.Partition, d.Leader}] * int64(len(m.added()))
			p.Moves, p.Bytes = append(p.Moves, m), p.Bytes+m.Bytes
		}
	}
	return p, p.readConfigs(ctx, selected.Names())
}

// check returns the selected topics, or why they cannot be rebalanced now.
func (o Options) check(cluster kadm.Metadata, racks map[int32]string) (kadm.TopicDetails, error) {
	if o.Factor > len(racks) {
		return nil, fmt.Errorf("replication factor %d needs as many brokers, and %d are up", o.Factor, len(racks))
	}
	for _, name := range o.Topics {
		if !cluster.Topics.Has(name) || o.Ignore(name) {
			return nil, fmt.Errorf("there is no topic %q that can be rebalanced", name)
		}
	}
	selected := kadm.TopicDetails{}
	for _, t := range cluster.Topics.Sorted() {
		if o.Ignore(t.Topic) || len(o.Topics) > 0 && !slices.Contains(o.Topics, t.Topic) {
			continue
		}
		selected[t.Topic] = t
		for _, d := range t.Partitions.Sorted() {
			for _, b := range d.Replicas {
				if _, up := racks[b]; !up {
					return nil, fmt.Errorf("broker %d holds %s-%d and is down: start, replace or decommission it first", b, d.Topic, d.Partition)
				}
			}
			if d.Leader < 0 {
				return nil, fmt.Errorf("%s-%d has no leader: see tidemark cluster status", d.Topic, d.Partition)
			}
		}
	}
	return selected, nil
}

func (p *Plan) readConfigs(ctx context.Context, topics []string) error {
	configs, err := p.adm.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return err
	}
	minISR := map[string]int{}
	for _, topic := range configs {
		if topic.Err != nil {
			return fmt.Errorf("settings of %s: %w", topic.Name, topic.Err)
		}
		for _, c := range topic.Configs {
			switch {
			case c.Key == "min.insync.replicas":
				minISR[topic.Name], _ = strconv.Atoi(c.MaybeValue()) // the broker has validated it
			case c.Key == throttledReplicas && c.MaybeValue() != "":
				p.Throttled = append(p.Throttled, topic.Name)
			}
		}
	}
	for _, m := range p.Moves {
		if len(m.added()) > 0 && len(m.From) < minISR[m.Topic] {
			p.Blocked = append(p.Blocked, m.Topic)
		}
	}
	p.Blocked = slices.Compact(p.Blocked)
	return nil
}

type replica struct {
	topic             string
	partition, broker int32
}

// sizes returns what the brokers that responded hold, along with the others' error.
func (p *Plan) sizes(ctx context.Context, of kadm.TopicsSet) (map[replica]int64, error) {
	dirs, err := p.adm.DescribeAllLogDirs(ctx, of)
	sizes := map[replica]int64{}
	for broker, d := range dirs {
		d.EachPartition(func(r kadm.DescribedLogDirPartition) { sizes[replica{r.Topic, r.Partition, broker}] = r.Size })
	}
	return sizes, err
}

func without(all, some []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(all), func(b int32) bool { return slices.Contains(some, b) })
}
