package admincmd

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// isUnknownAsClassic reads a DescribeGroups result, which is the same for a missing group and for one that has
// group.protocol=consumer or streams.
func isUnknownAsClassic(state string, err error) bool {
	return state == "Dead" || errors.Is(err, kerr.GroupIDNotFound)
}

// describeConsumerGroup also finds streams groups. It finds nothing at a broker without those protocols.
func describeConsumerGroup(ctx context.Context, cl *kgo.Client, group string) (g kadm.DescribedConsumerGroup, found bool) {
	groups, err := kadm.NewClient(cl).DescribeConsumerGroups(ctx, group)
	g, found = groups[group]
	if found && err == nil && g.Err == nil {
		return g, true
	}
	return describeStreamsGroup(ctx, cl, group)
}

// describeOffsets describes a classic, consumer or streams group.
func describeOffsets(ctx context.Context, cl *kgo.Client, group string) (groupDescription, error) {
	adm := kadm.NewClient(cl)
	lags, err := adm.Lag(ctx, group)
	if err != nil {
		return groupDescription{}, err
	}
	classic := lags[group]
	if isUnknownAsClassic(classic.State, classic.DescribeErr) {
		if g, found := describeConsumerGroup(ctx, cl, group); found {
			return describeAssigned(ctx, adm, g)
		}
	}
	return descriptionOf(group, classic.State, classic.Lag), classic.Error()
}

func descriptionOf(group, state string, lag kadm.GroupLag) groupDescription {
	d := groupDescription{Group: group, State: state, Offsets: []groupOffsetRow{}}
	for _, l := range lag.Sorted() {
		row := groupOffsetRow{Topic: l.Topic, Partition: l.Partition, Committed: l.Commit.At, End: l.End.Offset, Lag: l.Lag}
		if l.Member != nil {
			row.Member, row.Client = l.Member.MemberID, l.Member.ClientID
		}
		d.Offsets = append(d.Offsets, row)
	}
	return d
}

// describeAssigned lists the partitions that a consumer group has committed or assigned.
func describeAssigned(ctx context.Context, adm *kadm.Client, g kadm.DescribedConsumerGroup) (groupDescription, error) {
	committed, err := adm.FetchOffsets(ctx, g.Group)
	if err := cmp.Or(err, committed.Error()); err != nil {
		return groupDescription{}, err
	}
	for _, m := range g.Members {
		m.Assignment.Each(func(topic string, partition int32) {
			if _, has := committed.Lookup(topic, partition); !has {
				committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: topic, Partition: partition, At: -1}})
			}
		})
	}
	var starts, ends kadm.ListedOffsets
	if topics := committed.Partitions().Topics(); len(topics) > 0 { // none would mean all
		var startErr error
		starts, startErr = adm.ListStartOffsets(ctx, topics...)
		ends, err = adm.ListEndOffsets(ctx, topics...)
		if err := cmp.Or(startErr, err); err != nil {
			return groupDescription{}, err
		}
	}
	d := descriptionOf(g.Group, g.State, kadm.CalculateGroupLagWithStartOffsets(kadm.DescribedGroup{}, committed, starts, ends))
	for i, row := range d.Offsets {
		for _, m := range g.Members {
			if m.Assignment.Lookup(row.Topic, row.Partition) {
				d.Offsets[i].Member, d.Offsets[i].Client = m.MemberID, m.ClientID
			}
		}
	}
	return d, nil
}
