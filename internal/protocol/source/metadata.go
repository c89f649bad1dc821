package source

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Metadata is one answer to a Metadata request.
type Metadata struct {
	ClusterID  string
	Controller types.BrokerID
	Brokers    []Broker
	Topics     []Topic
	// Tidemark says that the broker asked speaks this product's own APIs.
	Tidemark bool
	// HasZooKeeper is set if it does not offer DescribeQuorum, as every KRaft broker does.
	HasZooKeeper bool
}

// Topic is one topic of the source.
type Topic struct {
	Name string
	// ID is zero for a source without topic ids (Apache Kafka before 2.8).
	ID       types.TopicID
	Internal bool
	// Code is not 0 if the source can't say more, for example CodeUnknownTopicOrPartition.
	Code       Code
	Partitions []Partition
}

// Partition is one partition of a topic at the source.
type Partition struct {
	Partition int32
	// Leader is types.NoBroker while there is none; Code then says why.
	Leader types.BrokerID
	// LeaderEpoch is types.NoLeaderEpoch if the source doesn't say.
	LeaderEpoch types.LeaderEpoch
	Code        Code
	// Replicas counts the assigned replicas, and InSync those that are in sync.
	Replicas, InSync int16
	// HasOffline is set if one of them is known to be down.
	HasOffline bool
	// HasGuest is set if it is also assigned to a temporary broker of a return, which the other fields leave out.
	HasGuest bool
	// ISR and Offline are, without a leader only, the in-sync replicas and those known
	// to be down, also where one log directory is (nil before Metadata v5).
	ISR     []types.BrokerID
	Offline []types.BrokerID
}

// Metadata asks for the cluster, its brokers and the named topics; nil names
// all topics, an empty list none. Topics are never created by asking.
func (c *Client) Metadata(ctx context.Context, topics []string) (*Metadata, error) {
	var m *Metadata
	err := c.anyBroker(ctx, func(cn *conn) (err error) {
		m, err = c.metadataOn(ctx, cn, topics)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.learn(m)
	if see := c.observer.Load(); see != nil {
		(*see)(m, topics == nil)
	}
	return m, nil
}

func (c *Client) metadataOn(ctx context.Context, cn *conn, topics []string) (*Metadata, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, 0, len(topics))
		for _, name := range topics {
			t := kmsg.NewMetadataRequestTopic()
			t.Topic = &name
			req.Topics = append(req.Topics, t)
		}
	}
	kr, err := cn.ask(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := kr.(*kmsg.MetadataResponse)
	if resp.ErrorCode != 0 {
		return nil, answerError(cn.address, "Metadata", Code(resp.ErrorCode), "")
	}
	if err := c.checkCluster(cn.address, resp); err != nil {
		return nil, err
	}
	if len(resp.Brokers) == 0 { // a ZooKeeper-mode broker lists no topics either until its controller has updated it
		return nil, &Error{Kind: ErrUnreachable, Broker: cn.address, Op: "Metadata",
			Sentence: "the broker is starting and has no cluster metadata yet"}
	}
	m, err := metadataFrom(cn.address, resp)
	if err != nil {
		return nil, err
	}
	_, m.Tidemark = cn.versions[int16(wire.KeyDescribeLineage)]
	_, hasQuorum := cn.versions[int16(wire.KeyDescribeQuorum)]
	m.HasZooKeeper = !hasQuorum
	return m, nil
}

// learn keeps the brokers' addresses; a broker that metadata no longer names is no longer asked.
func (c *Client) learn(m *Metadata) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.brokers = make(map[types.BrokerID]Broker, len(m.Brokers))
	for _, b := range m.Brokers {
		c.brokers[b.ID] = b
	}
}

// Avoid makes requests for any broker begin at another one than these, if one is known.
func (c *Client) Avoid(brokers []Broker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var known []string
	for _, b := range c.brokers {
		known = append(known, b.Address())
	}
	slices.Sort(known) // as in candidates
	for i, address := range known {
		if !slices.ContainsFunc(brokers, func(b Broker) bool { return b.Address() == address }) {
			c.rotation = i
			return
		}
	}
}

// metadataFrom checks the answer: names and partitions once each, ids and ports in range.
func metadataFrom(broker string, resp *kmsg.MetadataResponse) (*Metadata, error) {
	withGuest := hideGuest(resp)
	m := &Metadata{Controller: types.BrokerID(resp.ControllerID), ClusterID: text(resp.ClusterID)}
	for _, b := range resp.Brokers {
		if b.Port <= 0 || b.Port > 65535 || b.Host == "" || b.NodeID < 0 {
			return nil, protocolError(broker, "Metadata", "broker %d has address %q port %d", b.NodeID, b.Host, b.Port)
		}
		nb := Broker{ID: types.BrokerID(b.NodeID), Host: b.Host, Port: b.Port, Rack: text(b.Rack)}
		m.Brokers = append(m.Brokers, nb)
	}
	seen := make(map[string]bool, len(resp.Topics))
	for i := range resp.Topics {
		t, err := topicFrom(broker, &resp.Topics[i])
		if err != nil {
			return nil, err
		}
		if t.Name == "" {
			continue
		}
		if seen[t.Name] {
			return nil, protocolError(broker, "Metadata", "topic %q is listed twice", t.Name)
		}
		seen[t.Name] = true
		for n := 0; n < len(t.Partitions) && len(withGuest) > 0; n++ {
			t.Partitions[n].HasGuest = withGuest[types.TopicPartition{Topic: t.Name, Partition: int32(n)}]
		}
		m.Topics = append(m.Topics, t)
	}
	return m, nil
}

func topicFrom(broker string, rt *kmsg.MetadataResponseTopic) (Topic, error) {
	t := Topic{Name: text(rt.Topic), ID: rt.TopicID, Internal: rt.IsInternal, Code: Code(rt.ErrorCode)}
	seen := make([]bool, len(rt.Partitions))
	t.Partitions = make([]Partition, len(rt.Partitions))
	for _, rp := range rt.Partitions {
		n := int(rp.Partition)
		if n < 0 || n >= len(seen) || seen[n] {
			return t, protocolError(broker, "Metadata", "topic %q has %d partitions, one of them numbered %d", t.Name, len(seen), n)
		}
		seen[n] = true
		p := Partition{Partition: rp.Partition, Leader: types.BrokerID(rp.Leader), LeaderEpoch: types.LeaderEpoch(rp.LeaderEpoch), Code: Code(rp.ErrorCode)}
		p.Replicas, p.InSync = int16(len(rp.Replicas)), int16(len(rp.ISR))
		p.HasOffline = len(rp.OfflineReplicas) > 0
		if p.Leader < 0 {
			p.Leader = types.NoBroker
			p.ISR, p.Offline = brokerIDs(rp.ISR), brokerIDs(rp.OfflineReplicas)
		}
		if p.LeaderEpoch < 0 {
			p.LeaderEpoch = types.NoLeaderEpoch
		}
		t.Partitions[n] = p
	}
	return t, nil
}

func brokerIDs(list []int32) []types.BrokerID {
	var out []types.BrokerID
	for _, id := range list {
		out = append(out, types.BrokerID(id))
	}
	return out
}

// MetadataAt returns what one broker knows of some topics.
func (c *Client) MetadataAt(ctx context.Context, broker types.BrokerID, topics []string) (*Metadata, error) {
	cn, err := c.brokerConn(ctx, broker, purposeRequests)
	if err != nil {
		return nil, err
	}
	return c.metadataOn(ctx, cn, topics)
}
