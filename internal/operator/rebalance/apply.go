package rebalance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Only the receiving side is throttled: a leader's throttle would also count its in-sync followers.
const (
	throttledRate     = "follower.replication.throttled.rate"
	throttledReplicas = "follower.replication.throttled.replicas"
)

// Throttle limits the bytes per second that each broker fetches for its new replicas.
func (p *Plan) Throttle(ctx context.Context, rate int64) error {
	lists := map[string][]string{}
	for _, m := range p.Moves {
		for _, b := range m.added() {
			lists[m.Topic] = append(lists[m.Topic], fmt.Sprintf("%d:%d", m.Partition, b))
		}
	}
	set := func(key, value string) []kadm.AlterConfig {
		return []kadm.AlterConfig{{Op: kadm.SetConfig, Name: key, Value: &value}}
	}
	for topic, list := range lists {
		if err := configError(p.adm.AlterTopicConfigs(ctx, set(throttledReplicas, strings.Join(list, ",")), topic)); err != nil {
			return err
		}
		if !slices.Contains(p.Throttled, topic) {
			p.Throttled = append(p.Throttled, topic)
		}
	}
	return configError(p.adm.AlterBrokerConfigs(ctx, set(throttledRate, fmt.Sprint(rate)), p.brokers...))
}

// Unthrottle removes the follower throttle from the brokers and the selected topics.
func (p *Plan) Unthrottle(ctx context.Context) error {
	err := configError(p.adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: throttledRate}}, p.brokers...))
	if err == nil && len(p.Throttled) > 0 {
		err = configError(p.adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: throttledReplicas}}, p.Throttled...))
	}
	return err
}

func configError(responses kadm.AlterConfigsResponses, err error) error {
	for _, r := range responses {
		if r.Err != nil {
			return fmt.Errorf("change the throttle of %s: %w %s", r.Name, r.Err, r.ErrMessage)
		}
	}
	return err
}

// Start submits the reassignments, which then proceed without this process.
func (p *Plan) Start(ctx context.Context) error {
	for moves := range slices.Chunk(p.Moves, 1000) {
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range moves {
			req.Assign(m.Topic, m.Partition, m.To)
		}
		responses, err := p.adm.AlterPartitionAssignments(ctx, req)
		if err != nil {
			return err
		}
		for _, r := range responses.Sorted() {
			if r.Err != nil {
				return fmt.Errorf("reassign %s-%d: %w %s", r.Topic, r.Partition, r.Err, r.ErrMessage)
			}
		}
	}
	return nil
}

// Advance elects the preferred leader of each partition that has been copied. It returns the
// unfinished moves and the bytes copied. A move is finished when exactly its planned replicas are
// in sync and the first one leads.
func (p *Plan) Advance(ctx context.Context) (left []Move, copied int64, err error) {
	cluster, err := p.adm.Metadata(ctx)
	if err != nil {
		return nil, 0, err
	}
	var pending, elect kadm.TopicsSet
	p.down = nil
	for _, m := range p.Moves {
		d, exists := cluster.Topics[m.Topic].Partitions[m.Partition]
		inSync := slices.Equal(d.Replicas, m.To) && len(d.ISR) == len(m.To)
		switch {
		case !exists:
			return nil, 0, fmt.Errorf("%s-%d no longer exists", m.Topic, m.Partition)
		case inSync && d.Leader == m.To[0]:
			copied += m.Bytes
			continue
		case inSync:
			elect.Add(m.Topic, m.Partition)
		}
		left = append(left, m)
		p.down = append(p.down, without(without(m.To, cluster.Brokers.NodeIDs()), p.down)...)
		pending.Add(m.Topic, m.Partition)
	}
	if len(left) == 0 {
		return nil, copied, nil
	}
	sizes, _ := p.sizes(ctx, pending) // a broker that restarts only delays the progress report
	for _, m := range left {
		var have int64
		for _, b := range m.added() {
			have += sizes[replica{m.Topic, m.Partition, b}]
		}
		copied += min(have, m.Bytes)
	}
	if len(elect) > 0 {
		_, err = p.adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, elect) // the next call checks each result
	}
	return left, copied, err
}

// Down returns the brokers that unfinished moves need, and that were not running at the last Advance.
func (p *Plan) Down() []int32 { return slices.Sorted(slices.Values(p.down)) }
