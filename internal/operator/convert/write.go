package convert

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkaconfig"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/operator/convert/statetopics"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// write fills and syncs the staging directories, and returns the log ends in each.
func (j *job) write(ctx context.Context, plan *Plan) (ends []kafkadir.Ends, err error) {
	generated, err := j.generate(plan)
	if err != nil {
		return nil, err
	}
	metadata, err := j.layout.metadata(plan)
	if err != nil {
		return nil, err
	}
	props, faults := j.properties()
	if len(faults) > 0 {
		return nil, fmt.Errorf("%w: %s", ErrRejected, strings.Join(faults, "; "))
	}
	writers := make([]*kafkadir.Writer, len(j.dirs.staging))
	for i, dir := range j.dirs.staging {
		if writers[i], err = kafkadir.NewWriter(j.dirs.fs, dir); err != nil {
			return nil, err
		}
	}
	err = vfs.Each(j.dirs.fs, len(j.replicas)+len(generated), func(i int) error {
		if i >= len(j.replicas) {
			return writers[0].Generate(generated[i-len(j.replicas)])
		}
		return j.writeReplica(ctx, writers[j.replicas[i].dir], j.replicas[i], plan)
	})
	node := j.broker.NodeID()
	if err == nil {
		err = writers[0].Bootstrap(metadata, j.request.At, kafkaconfig.Format(props, node))
	}
	identity := dirfiles.MetaProperties{ClusterID: j.broker.ClusterID(), NodeID: node}
	if j.request.Drill != "" {
		identity.ClusterID = kafkadir.DeriveID(j.request.ID + "/cluster").String()
	}
	ends = make([]kafkadir.Ends, len(writers))
	for i := 0; i < len(writers) && err == nil; i++ {
		identity.DirectoryID = j.layout.directoryID(node, i).String()
		ends[i], err = writers[i].Finish(identity)
	}
	return ends, err
}

// generate adds the topics that only Kafka has to the layout, and returns this node's replicas of them.
func (j *job) generate(plan *Plan) (own []kafkadir.Generated, err error) {
	if plan == nil {
		return nil, fmt.Errorf("%w: the request has no plan", ErrRejected)
	}
	l, at := j.layout, j.request.At
	for _, p := range plan.Shares {
		if l.topics[p.Topic] == nil {
			return nil, fmt.Errorf("%w: the plan names the unknown topic %s", ErrRejected, p.Topic)
		}
	}
	add := func(name string, partitions int, records map[int32][]kafkadir.Record, configs map[string]string) {
		l.generate(name, partitions, configs)
		for n, replicas := range l.topics[name].replicas {
			if slices.Contains(replicas, j.broker.NodeID()) {
				tp := types.TopicPartition{Topic: name, Partition: int32(n)}
				own = append(own, kafkadir.Generated{TopicPartition: tp, TopicID: l.topicID(name), At: at,
					Records: records[tp.Partition]})
			}
		}
	}
	if len(plan.Shares) > 0 {
		add(statetopics.ShareState, statetopics.SharePartitions, statetopics.ShareRecords(plan.Shares, l.topicID, at),
			map[string]string{"cleanup.policy": "delete", "retention.ms": "-1",
				"min.insync.replicas": fmt.Sprint(min(2, len(l.nodes)))})
	}
	if j.request.Drill != "" {
		add(statetopics.Offsets, statetopics.DrillPartitions,
			statetopics.DrillRecords(plan.Offsets, plan.Shares, l.topicID, at),
			map[string]string{"cleanup.policy": "compact"})
	}
	return own, nil
}

func (j *job) writeReplica(ctx context.Context, w *kafkadir.Writer, r *replica, plan *Plan) error {
	id := r.partition.TopicID()
	if r.state != nil {
		// It continues at the old end, so that the offsets of the topic's readers stay meaningful.
		return w.Generate(kafkadir.Generated{
			TopicPartition: r.name, TopicID: id, Start: r.end, Epoch: plan.Topics[r.name.Topic][r.name.Partition].Epoch,
			At: j.request.At, Records: r.state.Records,
		})
	}
	if j.request.Drill == "" {
		producers, err := j.producersForKafka(r)
		if err != nil {
			return err
		}
		return w.Link(r.log.Dir(), r.log.View(), r.name, id, producers)
	}
	return r.partition.Do(context.WithoutCancel(ctx), func(o *partition.Owned) error {
		if o.Log().View().LogEnd != r.end {
			return fmt.Errorf("%w: %s is being written to; stop the drill's applications", ErrRejected, r.name)
		}
		if err := o.Log().Roll(); err != nil {
			return err
		}
		return w.Link(o.Log().Dir(), o.Log().View(), r.name, id, nil)
	})
}
