package convert

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkaconfig"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/operator/convert/statetopics"
	"tidemark/internal/server"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// job is one node's part of one attempt.
type job struct {
	broker   *server.Broker
	request  Request
	dirs     directories
	members  []Member // at the start, since registrations expire once nodes stop
	layout   *layout
	network  kafkaconfig.Network
	replicas []*replica
	// missing names the replicas that should be here and are not open.
	missing []string
}

type replica struct {
	name      types.TopicPartition // at Kafka
	record    *meta.PartitionRecord
	partition *partition.Partition
	log       *log.Log
	dir       int
	// end is the log end in the inventory.
	end types.Offset
	// state replaces the log of an internal topic.
	state *statetopics.State
}

func newJob(b *server.Broker, r Request) (j *job, err error) {
	if r.KafkaVersion != kafkadir.Version {
		return nil, fmt.Errorf("%w: this release converts only to Kafka %s", ErrRejected, kafkadir.Version)
	}
	if len(r.ID) < 8 || r.Password == "" {
		return nil, fmt.Errorf("%w: the request needs an id and a password", ErrRejected)
	}
	j = &job{broker: b, request: r}
	if j.dirs, err = directoriesOf(b.Config(), r.Drill); err != nil {
		return nil, err
	}
	image := b.Image()
	var brokers []*meta.BrokerRecord
	for entry := range image.Brokers() {
		brokers = append(brokers, entry.Record)
	}
	j.members = membersOf(image)
	if len(brokers) != len(j.members) {
		return nil, fmt.Errorf("%w: a node is down", ErrRejected)
	}
	if j.network, err = kafkaconfig.PlanNetwork(b.Config(), brokers, r.Ports, r.Drill != ""); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return j, j.refresh()
}

// refresh finds this node's replicas in its newest image.
func (j *job) refresh() (err error) {
	b := j.broker
	if j.layout, err = newLayout(b.Image(), j.request); err != nil {
		return err
	}
	j.replicas, j.missing = nil, nil
	for _, name := range j.layout.names() {
		t := j.layout.topics[name]
		for n, nodes := range t.replicas {
			if !slices.Contains(nodes, b.NodeID()) {
				continue
			}
			r := &replica{name: types.TopicPartition{Topic: name, Partition: int32(n)}}
			r.record, _ = j.layout.image.Partition(t.id, int32(n))
			r.partition, _ = b.Partition(t.id, int32(n))
			if r.partition == nil || r.partition.Log() == nil || r.partition.IsOffline() {
				j.missing = append(j.missing, r.name.String())
				continue
			}
			r.log = r.partition.Log()
			r.dir = slices.Index(b.Config().LogDirs, r.partition.Dir().Path)
			j.replicas = append(j.replicas, r)
		}
	}
	return nil
}

func (j *job) leads(r *replica) bool { return r.record.Leader == j.broker.NodeID() }

func (j *job) readState(l *log.Log, topic string, end types.Offset) (statetopics.State, error) {
	state, err := statetopics.Read(topic, logread.Scan(l, l.View().LogStart, end), j.layout.image)
	if err != nil {
		err = fmt.Errorf("read %s: %w", filepath.Base(l.Dir()), err)
	}
	return state, err
}

// readLedGroups passes on the state of each partition of the offsets topic that this node leads.
func (j *job) readLedGroups(visit func(n int32, state statetopics.State)) error {
	t, exists := j.layout.image.TopicByName(statetopics.Offsets)
	if !exists {
		return nil
	}
	for entry := range j.layout.image.PartitionsOf(t.ID) {
		p, held := j.broker.Partition(t.ID, entry.ID.Number)
		if !held || p.Log() == nil || entry.Record == nil || entry.Record.Leader != j.broker.NodeID() {
			continue
		}
		state, err := j.readState(p.Log(), statetopics.Offsets, p.Log().View().HighWatermark)
		if err != nil {
			return err
		}
		visit(entry.ID.Number, state)
	}
	return nil
}

// readStates replays this node's replicas of the internal topics, which must be final and still open.
func (j *job) readStates() error {
	var reading errgroup.Group
	reading.SetLimit(min(runtime.GOMAXPROCS(0), 8)) // clients are paused meanwhile
	for _, r := range j.replicas {
		r.end = r.log.View().LogEnd
		if !isStateTopic(r.name.Topic) {
			continue
		}
		reading.Go(func() error {
			state, err := j.readState(r.log, r.name.Topic, r.end)
			state.Offsets = nil // only a check and a drill need them
			r.state = &state
			return err
		})
	}
	return reading.Wait()
}

// inventory lists the logs as readStates found them.
func (j *job) inventory() (*Inventory, error) {
	if problems := append(j.metadataFaults(), j.replicaFaults()...); len(problems) > 0 {
		return nil, fmt.Errorf("%w: %s", ErrRejected, strings.Join(problems, "; "))
	}
	m, err := j.layout.metadata(nil)
	if err != nil {
		return nil, err
	}
	inv := &Inventory{Metadata: hex.EncodeToString(m.Digest()) + " " + strings.Join(j.network.Voters, ",")}
	if t, exists := j.layout.image.TopicByName(statetopics.Offsets); exists {
		inv.GroupPartitions = t.Record.Partitions
	}
	latest := j.broker.Image()
	for _, r := range j.replicas {
		view := r.log.View()
		if view.LogEnd != r.end {
			return nil, fmt.Errorf("%w: %s has changed during the conversion", ErrRejected, r.name)
		}
		l := Log{Topic: r.name.Topic, Partition: r.name.Partition, Dir: r.dir, End: r.end, LastEpoch: types.NoLeaderEpoch}
		if view.HasLastEpoch {
			l.LastEpoch = view.LastEpoch
		}
		l.Epoch = max(r.record.LeaderEpoch, l.LastEpoch)
		if rec, _ := latest.Partition(r.partition.TopicID(), r.name.Partition); rec != nil {
			l.Epoch = max(l.Epoch, rec.LeaderEpoch)
		}
		if r.state != nil {
			l.State = r.state.Digest()
		}
		if r.name.Topic == statetopics.Offsets && r.record.Replicas[0] == j.broker.NodeID() {
			inv.GroupsRead = append(inv.GroupsRead, r.name.Partition)
			inv.Shares = append(inv.Shares, r.state.Shares...)
		}
		inv.Logs = append(inv.Logs, l)
	}
	return inv, nil
}

// drillInventory is inventory with the drill's groups, while the broker runs.
func (j *job) drillInventory() (*Inventory, error) {
	if err := j.readStates(); err != nil {
		return nil, err
	}
	inv, err := j.inventory()
	if err != nil {
		return nil, err
	}
	return inv, j.readLedGroups(func(n int32, state statetopics.State) {
		offsets, shares := state.Under(j.layout.prefix, func(topic string) bool { return j.layout.topics[topic] != nil })
		inv.GroupsRead = append(inv.GroupsRead, n)
		inv.Offsets = append(inv.Offsets, offsets...)
		inv.Shares = append(inv.Shares, shares...)
	})
}

func (j *job) properties() (map[string]string, []string) {
	return kafkaconfig.Properties(kafkaconfig.Node{
		Config: j.broker.Config(), LogDirs: j.dirs.final, Network: j.network, Groups: j.layout.groupConfigs(),
		User: "controller-" + kafkadir.DeriveID(j.request.ID+"/user").String(), Password: j.request.Password,
	})
}

func (j *job) output() *Output {
	o := &Output{
		NodeID: j.broker.NodeID(), Bootstrap: j.network.Bootstrap(), Controller: j.network.Advertised[0].Addr(),
		Properties: filepath.Join(j.dirs.final[0], kafkadir.PropertiesFile), LogDirs: j.dirs.final, Replicas: len(j.replicas),
	}
	for _, r := range j.replicas {
		o.Bytes += r.log.View().Size
	}
	return o
}
