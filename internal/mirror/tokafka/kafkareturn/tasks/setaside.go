package tasks

import (
	"context"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/setaside"
)

// The standby sets its copy of a deleted topic aside. A restore reads the records after its time from there.

// SetAside locates the replica that a part's Follower has of such a copy.
type SetAside struct {
	Mirror string
	Key    setaside.Key
	End    types.Offset
	// Partitions counts those of the copy.
	Partitions int32
}

// SetAsideParts returns a part for each of the longest replicas of the copies that have been set aside since a restore's
// time. It leaves out a copy from which the previous restore has started, because that has saved or restored all of it.
// After an error, parts may be missing.
func SetAsideParts(ctx context.Context, history localstate.History, mirror string, ret *meta.Return) (parts []Part, err error) {
	to := ret.ToSource
	if !to.Replace || ret.IsUndoing() || len(ret.Topics) == 0 {
		return nil, nil
	}
	copies, err := history.DeletedSince(ctx, mirror, planrecord.NamesOf(ret.Topics), to.At)
	for _, c := range copies {
		if !slices.ContainsFunc(to.Replaced, func(last meta.ReplacedTopic) bool { return last.OfID == c.ID }) {
			parts = append(parts, longestReplicas(mirror, c)...)
		}
	}
	slices.SortStableFunc(parts, func(a, b Part) int { return host.ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return parts, err
}

func longestReplicas(mirror string, c *keptcopies.Copy) (parts []Part) {
	ends := map[int32]types.Offset{}
	for _, replicas := range c.Replicas {
		for _, r := range replicas {
			ends[r.Partition] = max(ends[r.Partition], r.End)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(c.Replicas)) {
		for _, r := range c.Replicas[node] {
			if r.End == ends[r.Partition] && r.Start < r.End {
				parts = append(parts, Part{
					TopicPartition: types.TopicPartition{Topic: c.Name, Partition: r.Partition}, ID: c.ID, Follower: &node,
					SetAside: &SetAside{Mirror: mirror, Key: c.Key(), End: r.End, Partitions: c.Partitions},
				})
			}
		}
	}
	return parts
}

// WithoutSpareFailures leaves out the failures of set-aside replicas whose partition has a replica that succeeded.
func (r Report) WithoutSpareFailures() Report {
	wasRead := map[meta.PartitionID]bool{}
	for _, result := range r.Results {
		if result.Error == "" && !result.CopyOf.IsZero() {
			wasRead[result.copied()] = true
		}
	}
	r.Results = slices.DeleteFunc(slices.Clone(r.Results), func(result Result) bool {
		return result.Error != "" && wasRead[result.copied()]
	})
	return r
}

// Distinct returns the results with only one for each set-aside partition, which is a success if there is any.
func (r Report) Distinct() []Result {
	isListed := map[meta.PartitionID]bool{}
	return slices.DeleteFunc(r.WithoutSpareFailures().Results, func(result Result) bool {
		isRepeated := isListed[result.copied()]
		isListed[result.copied()] = !result.CopyOf.IsZero()
		return isRepeated
	})
}

func (r Result) copied() meta.PartitionID {
	return meta.PartitionID{Topic: r.CopyOf, Number: r.Partition}
}

func (v *Visit) openSetAside() (logcopy.Log, error) {
	v.Result.CopyOf = v.ID
	if v.Env.Past == nil {
		return logcopy.Log{}, errors.New("this node has no history")
	}
	r, err := setaside.New(v.Env.Past.Disks()).Open(v.SetAside.Mirror, v.SetAside.Key, v.Partition, v.SetAside.End)
	if err != nil {
		return logcopy.Log{}, err
	}
	return logcopy.Log{Start: r.Start, End: r.End, Read: func(from types.Offset) ([]byte, error) {
		raw, err := r.Read(from)
		return raw, errors.Join(logcopy.StopIfDamaged(err), v.Ctx.Err())
	}}, nil
}

// findSetAsideWriters is findWriters for a set-aside copy.
func (v *Visit) findSetAsideWriters(from types.Offset) error {
	l, err := v.openSetAside()
	if err != nil {
		return err
	}
	from = max(from, l.Start)
	writers, err := tailWriters(l, from)
	if err == nil {
		v.Result.Writers, v.Result.OnlyHere = &writers, int64(max(0, l.End-from))
	}
	return err
}
