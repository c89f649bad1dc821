// Package kraft sends a broker's requests to the active controller of a Kafka cluster.
package kraft

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// Controller has one connection, and finds the active controller among the addresses. One goroutine uses it at a time.
type Controller struct {
	cfg       *source.Config
	addresses []string // the first one is in use
	conn      *source.Direct
	// claimed are the features of the last registration.
	claimed []kmsg.ApiVersionsResponseSupportedFeature
}

// NewController returns a client that connects when it is first used. The addresses are the config's bootstrap ones.
func NewController(cfg *source.Config) *Controller {
	return &Controller{cfg: cfg, addresses: slices.Clone(cfg.Bootstrap)}
}

// Close ends the connection. The next request opens another.
func (c *Controller) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// ask tries each controller once. codeOf returns the error of the whole response.
func ask[R kmsg.Response](ctx context.Context, c *Controller, req kmsg.Request, maxVersion int16,
	codeOf func(R) int16) (resp R, err error) {
	var failures error
	for tried := 0; tried < len(c.addresses); tried++ {
		var got kmsg.Response
		got, err = c.send(ctx, req, maxVersion)
		if err == nil {
			resp = got.(R)
			err = source.Rejection(kmsg.NameForKey(req.Key()), source.Code(codeOf(resp)), nil)
			if source.CodeOf(err) != errcode.NotController {
				return resp, err
			}
			c.learnOthers(ctx)
		}
		failures = errors.Join(failures, err)
		c.Close()
		c.addresses = append(c.addresses[1:], c.addresses[0])
	}
	return resp, failures
}

func (c *Controller) send(ctx context.Context, req kmsg.Request, maxVersion int16) (kmsg.Response, error) {
	if c.conn == nil || !c.conn.IsUsable() {
		c.Close()
		conn, err := source.DialDirect(ctx, c.cfg, c.addresses[0])
		if err != nil {
			return nil, err
		}
		c.conn = conn
	}
	return c.conn.Ask(ctx, req, maxVersion)
}

// learnOthers adds the controllers that have joined a dynamic quorum. Without them, the known ones are still tried.
func (c *Controller) learnOthers(ctx context.Context) {
	const controllers = 2
	resp, err := c.send(ctx, &kmsg.DescribeClusterRequest{EndpointType: controllers}, 1)
	if err != nil {
		return
	}
	for _, node := range resp.(*kmsg.DescribeClusterResponse).Brokers {
		address := source.Broker{Host: node.Host, Port: node.Port}.Address()
		if node.Host != "" && !slices.Contains(c.addresses, address) {
			c.addresses = append(c.addresses, address)
		}
	}
}

// Registration describes a broker.
type Registration struct {
	ID                     types.BrokerID
	ClusterID, Rack        string
	Listeners              []Listener
	Incarnation, Directory [16]byte
}

// Listener is one that a broker advertises.
type Listener struct {
	Name, Protocol, Host string
	Port                 int32
}

var securityProtocols = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

func (c *Controller) versions(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	return ask(ctx, c, &kmsg.ApiVersionsRequest{ClientSoftwareName: "tidemark-guest", ClientSoftwareVersion: "1"}, 4,
		func(resp *kmsg.ApiVersionsResponse) int16 { return resp.ErrorCode })
}

// HasNewFeatures reports whether the controller supports feature levels that the last registration has not claimed.
func (c *Controller) HasNewFeatures(ctx context.Context) (bool, error) {
	offered, err := c.versions(ctx)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(offered.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return !slices.ContainsFunc(c.claimed, func(own kmsg.ApiVersionsResponseSupportedFeature) bool {
			return own.Name == f.Name && own.MaxVersion >= f.MaxVersion
		})
	}), nil
}

// Register registers a fenced broker that claims to support the controller's own features. With the incarnation of the present
// registration, it only amends that.
func (c *Controller) Register(ctx context.Context, r Registration) (types.BrokerEpoch, error) {
	offered, err := c.versions(ctx)
	if err != nil {
		return 0, err
	}
	req := &kmsg.BrokerRegistrationRequest{
		BrokerID: int32(r.ID), ClusterID: r.ClusterID, IncarnationID: r.Incarnation, LogDirs: [][16]byte{r.Directory},
		PreviousBrokerEpoch: -1,
	}
	for _, l := range r.Listeners {
		req.Listeners = append(req.Listeners, kmsg.BrokerRegistrationRequestListener{
			Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: securityProtocols[l.Protocol],
		})
	}
	if r.Rack != "" {
		req.Rack = &r.Rack
	}
	for _, f := range offered.SupportedFeatures {
		req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.MinVersion, MaxSupportedVersion: f.MaxVersion,
		})
	}
	resp, err := ask(ctx, c, req, 4, func(resp *kmsg.BrokerRegistrationResponse) int16 { return resp.ErrorCode })
	if err != nil {
		return 0, err
	}
	c.claimed = offered.SupportedFeatures
	return types.BrokerEpoch(resp.BrokerEpoch), nil
}

// Identity is one registration of a broker.
type Identity struct {
	ID    types.BrokerID
	Epoch types.BrokerEpoch
}

// Heartbeat claims to have read all metadata, because a lower offset would keep other brokers from shutting down.
func (c *Controller) Heartbeat(ctx context.Context, who Identity) (isFenced bool, err error) {
	return c.heartbeat(ctx, who, false)
}

// Fence takes a broker's leaderships away. Unlike UnregisterBroker, that works for any number of partitions.
func (c *Controller) Fence(ctx context.Context, who Identity) error {
	_, err := c.heartbeat(ctx, who, true)
	return err
}

func (c *Controller) heartbeat(ctx context.Context, who Identity, wantsFence bool) (isFenced bool, err error) {
	req := &kmsg.BrokerHeartbeatRequest{
		BrokerID: int32(who.ID), BrokerEpoch: int64(who.Epoch), CurrentMetadataOffset: math.MaxInt64, WantFence: wantsFence,
	}
	resp, err := ask(ctx, c, req, 0, func(resp *kmsg.BrokerHeartbeatResponse) int16 { return resp.ErrorCode })
	return err != nil || resp.IsFenced, err
}

// IsUnregistered reports whether an error means that a registration has ended.
func IsUnregistered(err error) bool {
	return source.CodeOf(err) == errcode.StaleBrokerEpoch || source.CodeOf(err) == errcode.BrokerIDNotRegistered
}

// AllocateProducerIDs takes the next block of producer ids, and returns its end. Nobody else gets an id of that block.
func (c *Controller) AllocateProducerIDs(ctx context.Context, who Identity) (types.ProducerID, error) {
	req := &kmsg.AllocateProducerIDsRequest{BrokerID: int32(who.ID), BrokerEpoch: int64(who.Epoch)}
	resp, err := ask(ctx, c, req, 0, func(resp *kmsg.AllocateProducerIDsResponse) int16 { return resp.ErrorCode })
	if err != nil {
		return 0, err
	}
	return types.ProducerID(resp.ProducerIDStart + int64(resp.ProducerIDLen)), nil
}

// ISRChange is a leader's request for another ISR. A member's epoch is -1 if it is unknown.
type ISRChange struct {
	Topic          types.TopicID
	Partition      int32
	LeaderEpoch    types.LeaderEpoch
	PartitionEpoch int32
	ISR            []Identity
}

// ISRResult has the partition's epoch after a change, unless there is an error code.
type ISRResult struct {
	Code           source.Code
	PartitionEpoch int32
}

// AlterPartitions returns a result for each change. It also ends a partition's recovery from an unclean election.
func (c *Controller) AlterPartitions(ctx context.Context, who Identity, changes []ISRChange) ([]ISRResult, error) {
	req := &kmsg.AlterPartitionRequest{BrokerID: int32(who.ID), BrokerEpoch: int64(who.Epoch)}
	type key struct {
		topic     types.TopicID
		partition int32
	}
	for _, change := range changes {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != change.Topic {
			req.Topics = append(req.Topics, kmsg.AlterPartitionRequestTopic{TopicID: change.Topic})
		}
		p := kmsg.AlterPartitionRequestTopicPartition{
			Partition: change.Partition, LeaderEpoch: int32(change.LeaderEpoch), PartitionEpoch: change.PartitionEpoch,
		}
		for _, member := range change.ISR {
			p.NewISR = append(p.NewISR, int32(member.ID))
			p.NewEpochISR = append(p.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{
				BrokerID: int32(member.ID), BrokerEpoch: int64(member.Epoch),
			})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := ask(ctx, c, req, 3, func(resp *kmsg.AlterPartitionResponse) int16 { return resp.ErrorCode })
	if err != nil {
		return nil, err
	}
	found := map[key]*ISRResult{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[key{t.TopidID, p.Partition}] = &ISRResult{Code: source.Code(p.ErrorCode), PartitionEpoch: p.PartitionEpoch}
		}
	}
	results := make([]ISRResult, len(changes))
	for i, change := range changes {
		results[i] = *cmp.Or(found[key{change.Topic, change.Partition}], &ISRResult{Code: errcode.UnknownServerError})
	}
	return results, nil
}
