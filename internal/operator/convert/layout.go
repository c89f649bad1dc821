package convert

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkaconfig"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/operator/convert/statetopics"
)

// layout is the cluster that Kafka gets from one image.
type layout struct {
	image *meta.Image
	id    string // of the request
	// prefix is a drill's. Kafka gets the names without it.
	prefix string
	nodes  []types.BrokerID
	topics map[string]*topic
}

type topic struct {
	id       types.TopicID
	configs  map[string]string
	replicas [][]types.BrokerID
	// generated is set for a topic that Tidemark does not have. Each replica is in the first log directory.
	generated bool
}

func newLayout(image *meta.Image, r Request) (*layout, error) {
	l := &layout{image: image, id: r.ID, topics: map[string]*topic{}}
	for _, m := range membersOf(image) {
		l.nodes = append(l.nodes, m.ID)
	}
	topics := image.Topics()
	if r.Drill != "" {
		d, ok := image.Drill(r.Drill)
		if !ok || d.Record.State != meta.DrillReady || d.Record.IsRestore() {
			return nil, fmt.Errorf("%w: there is no drill %q; create it with `tidemark mirror drill`", ErrRejected, r.Drill)
		}
		l.prefix = mirror.ForkPrefix(r.Drill)
		topics = image.DrillTopics(d.Record.Mark())
	}
	for t := range topics {
		converted := &topic{id: t.ID, configs: config.TopicForKafka(t.Record.Configs)}
		if isStateTopic(t.Record.Name) {
			// Their logs are written again, so the size of the old segments does not matter.
			if n, err := strconv.Atoi(converted.configs["segment.bytes"]); err == nil {
				converted.configs["segment.bytes"] = strconv.Itoa(max(n, kafkaconfig.SegmentBytesMin))
			}
		}
		for n := range t.Record.Partitions {
			rec, _ := image.Partition(t.ID, n)
			if rec == nil {
				return nil, fmt.Errorf("%w: the metadata of %s-%d cannot be read", ErrRejected, t.Record.Name, n)
			}
			converted.replicas = append(converted.replicas, rec.Replicas)
		}
		l.topics[strings.TrimPrefix(t.Record.Name, l.prefix)] = converted
	}
	return l, nil
}

func isStateTopic(name string) bool {
	return name == statetopics.Offsets || name == statetopics.Transactions
}

// membersOf lists the nodes by id, whether they run or not.
func membersOf(image *meta.Image) (members []Member) {
	addresses := map[types.BrokerID]string{}
	for n := range image.Nodes() {
		addresses[n.ID] = ""
	}
	for b := range image.Brokers() {
		addresses[b.ID] = b.Record.HTTP
	}
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		members = append(members, Member{ID: id, HTTP: addresses[id]})
	}
	return members
}

func (l *layout) names() []string { return slices.Sorted(maps.Keys(l.topics)) }

func (l *layout) topicID(name string) types.TopicID { return l.topics[name].id }

// generate adds an internal topic with up to three replicas.
func (l *layout) generate(name string, partitions int, configs map[string]string) {
	t := &topic{id: kafkadir.DeriveID(l.id + "/topic/" + name), configs: configs, generated: true}
	configs["compression.type"] = "producer"
	configs["segment.bytes"] = "104857600"
	for n := range partitions {
		var replicas []types.BrokerID
		for i := range min(3, len(l.nodes)) {
			replicas = append(replicas, l.nodes[(n+i)%len(l.nodes)])
		}
		t.replicas = append(t.replicas, replicas)
	}
	l.topics[name] = t
}

func (l *layout) directoryID(node types.BrokerID, position int) types.TopicID {
	return kafkadir.DeriveID(fmt.Sprintf("%s/directory/%d/%d", l.id, node, position))
}

// metadata returns the bootstrap records. Without a plan they lack epochs and directories, and serve for a comparison.
func (l *layout) metadata(plan *Plan) (*kafkadir.Metadata, error) {
	m := kafkadir.NewMetadata()
	for _, name := range l.names() {
		t := l.topics[name]
		m.Topic(name, t.id)
		m.Configs(kafkadir.TopicResource, name, t.configs)
		for n, replicas := range t.replicas {
			at := Placement{Dirs: make([]int, len(replicas))}
			if plan != nil && !t.generated {
				if n >= len(plan.Topics[name]) || len(plan.Topics[name][n].Dirs) != len(replicas) {
					return nil, fmt.Errorf("%w: the plan lacks a replica of %s-%d", ErrRejected, name, n)
				}
				at = plan.Topics[name][n]
			}
			byID := slices.Sorted(slices.Values(replicas))
			var dirs []types.TopicID
			for _, node := range replicas {
				dirs = append(dirs, l.directoryID(node, at.Dirs[slices.Index(byID, node)]))
			}
			m.Partition(t.id, int32(n), replicas, dirs, at.Epoch)
		}
	}
	for _, node := range append([]types.BrokerID{types.NoBroker}, l.nodes...) {
		name := ""
		if node != types.NoBroker {
			name = fmt.Sprint(node)
		}
		m.Configs(kafkadir.BrokerResource, name, l.brokerConfigs(node))
	}
	m.ProducerIDs(l.firstProducerID())
	return m, l.addAccess(m)
}

func (l *layout) brokerConfigs(node types.BrokerID) map[string]string {
	if c, ok := l.image.BrokerConfig(node); ok {
		return config.DynamicForKafka(c.Record.Configs)
	}
	return nil
}

// addAccess adds users, ACLs, quotas and the configs of groups.
func (l *layout) addAccess(m *kafkadir.Metadata) error {
	for s := range l.image.Scrams() {
		m.Scram(s.Record)
	}
	for a := range l.image.ACLs().All() {
		m.ACL(a.Record.Binding())
	}
	for e := range l.image.EntityConfigs() {
		if e.ID.Group != "" {
			m.Configs(kafkadir.GroupResource, e.ID.Group, e.Record.Configs)
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(e.Record.Configs)) {
			value, err := strconv.ParseFloat(e.Record.Configs[key], 64)
			if err != nil {
				return fmt.Errorf("quota %s: %w", key, err)
			}
			if key != meta.MutationQuota { // it has no effect here, and would have one there
				m.Quota(e.ID, key, value)
			}
		}
	}
	return nil
}

// firstProducerID begins a random range, as a Tidemark cluster does (R30). It is neither Kafka's nor this cluster's.
func (l *layout) firstProducerID() types.ProducerID {
	random := kafkadir.DeriveID(l.id + "/producers")
	high := max(binary.BigEndian.Uint32(random[:])>>1, 1)
	if own, ok := l.image.ProducerIDs(); ok && own.Record.High == high {
		high++
	}
	return types.ProducerID(high) << 32
}

func (l *layout) groupConfigs() (all []map[string]string) {
	for e := range l.image.EntityConfigs() {
		if e.ID.Group != "" {
			all = append(all, e.Record.Configs)
		}
	}
	return all
}
