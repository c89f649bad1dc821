package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/metastore/member"
	"tidemark/internal/mirror/report/holdings"
	"tidemark/internal/mirror/role/switchover"
)

// Membership is which nodes keep the metadata and hold replicas.
type Membership interface {
	// Admit takes a node into the metadata quorum.
	Admit(ctx context.Context, r member.JoinRequest) (member.JoinAnswer, error)
	// Members lists the quorum; none where it is an etcd that the user runs.
	Members(ctx context.Context) ([]member.Info, error)
	RemoveMember(ctx context.Context, id string) error
	// Decommission moves every replica off a broker and gives how many partitions it still
	// holds; with dryRun it only says whether that can be done.
	Decommission(ctx context.Context, id types.BrokerID, dryRun bool) (left int, err error)
	// OnlyOn lists what would be lost with a broker that has no replicas.
	OnlyOn(ctx context.Context, id types.BrokerID) ([]holdings.Item, error)
	// ReplaceNode lets a new machine take the id of a node that is lost for good.
	ReplaceNode(ctx context.Context, id types.BrokerID, dryRun bool) (member.Replaced, error)
	// Forget ends what is remembered of a node that is gone and holds nothing.
	Forget(ctx context.Context, id types.BrokerID) error
	// MayAdd says whether a node can be taken in now, and how; NoBroker: with a free id.
	MayAdd(ctx context.Context, id types.BrokerID) (member.Addition, error)
	// Backup takes the metadata, all of it at one revision.
	Backup(ctx context.Context) (*backup.Backup, error)
	// Recovery says how the elections after a restore stand; AcceptLoss lets them
	// do without the replicas that are missing.
	Recovery() member.Recovery
	AcceptLoss(ctx context.Context) (int, error)
	// ForceElections runs an unclean election of each partition, and returns an error or nil for each.
	ForceElections(ctx context.Context, partitions []meta.PartitionID) []error
	// Features are the levels that this node's program supports; UpdateFeatures finalizes levels.
	Features() meta.Features
	UpdateFeatures(ctx context.Context, changes []control.FeatureChange, dryRun bool) error
}

// Cluster is what /api/v1/cluster tells.
type Cluster struct {
	ClusterID string         `json:"clusterId"`
	NodeID    types.BrokerID `json:"nodeId"`
	// Controller is -1 while nobody is it.
	Controller types.BrokerID       `json:"controller"`
	Brokers    []*meta.BrokerRecord `json:"brokers"`
	Members    []member.Info        `json:"members"`
	// Nodes are those that are remembered, registered or not.
	Nodes []*meta.NodeRecord `json:"nodes"`
	// Levels are the finalized feature levels, Supported what this node's program supports.
	Levels    map[string]int16 `json:"levels"`
	Supported meta.Features    `json:"supported"`
	// Recovery says how the elections after a restore of the metadata stand.
	Recovery member.Recovery `json:"recovery"`
	// Closed are the partitions that switchovers have closed to clients' writes here.
	Closed []switchover.Closed `json:"closed"`
	// Leaderless are the partitions without a leader.
	Leaderless []control.Outage `json:"leaderless"`
	// SingleReplica counts the partitions that depend on one node.
	SingleReplica int `json:"singleReplica"`
	// NotReady says why the responding node does not serve.
	NotReady string `json:"notReady,omitempty"`
}

func (s *Server) cluster(r *http.Request) (any, error) {
	image := s.node.Image()
	c := Cluster{ClusterID: s.node.ClusterID(), NodeID: s.node.NodeID(), Controller: types.NoBroker, Brokers: []*meta.BrokerRecord{}, Nodes: []*meta.NodeRecord{}}
	if office, ok := image.Controller(); ok {
		c.Controller = office.Record.Broker
	}
	for b := range image.Brokers() {
		c.Brokers = append(c.Brokers, b.Record)
	}
	for n := range image.Nodes() {
		c.Nodes = append(c.Nodes, n.Record)
	}
	c.Levels, _ = image.FinalizedFeatures()
	c.Supported, c.Recovery = s.node.Membership().Features(), s.node.Membership().Recovery()
	c.Closed = switchover.ClosedForSwitchover(image, types.Millis(time.Now().UnixMilli()))
	c.Leaderless = control.Outages(image)
	for p := range image.Partitions() {
		if p.Record != nil && len(p.Record.Replicas)-len(p.Record.Adding) == 1 {
			c.SingleReplica++
		}
	}
	members, err := s.node.Membership().Members(r.Context())
	if why := s.node.Serving(); why != nil {
		c.NotReady = why.Error()
	}
	if err != nil && c.NotReady != "" {
		return nil, fmt.Errorf("node %d is not ready (%s), and %w", c.NodeID, c.NotReady, err)
	} else if err != nil {
		return nil, err
	}
	c.Members = members
	return c, nil
}

func (s *Server) clusterJoin(r *http.Request, req member.JoinRequest) (any, error) {
	return s.node.Membership().Admit(r.Context(), req)
}

func (s *Server) memberRemove(r *http.Request) (any, error) {
	if id := r.PathValue("id"); !isHex(id) {
		return nil, fmt.Errorf("%w: member %q: want the hexadecimal id that tidemark cluster status shows", errInput, id)
	}
	return struct{}{}, s.node.Membership().RemoveMember(r.Context(), r.PathValue("id"))
}

// isHex reports whether a text can be a member's id.
func isHex(id string) bool {
	_, err := strconv.ParseUint(id, 16, 64)
	return err == nil
}

// Decommissioned says how far a broker has been emptied.
type Decommissioned struct {
	// Left is the number of partitions that it still holds.
	Left int `json:"left"`
	// The others are set only once Left is 0. OnlyHere would be lost with the broker.
	OnlyHere []holdings.Item `json:"onlyHere,omitempty"`
	// OnlyHere is unknown if the broker is down, or for the reason in Unexamined.
	Down       bool   `json:"down,omitempty"`
	Unexamined string `json:"unexamined,omitempty"`
}

func (s *Server) decommission(r *http.Request) (any, error) {
	id, err := nodeID(r)
	if err != nil {
		return nil, err
	}
	left, err := s.node.Membership().Decommission(r.Context(), id, isDryRun(r))
	if err != nil {
		return nil, err
	}
	out := Decommissioned{Left: left}
	if left == 0 {
		out.OnlyHere, err = s.node.Membership().OnlyOn(r.Context(), id)
		out.Down = errors.Is(err, holdings.ErrNotRunning)
		if err != nil && !out.Down {
			out.Unexamined = err.Error()
		}
	}
	return out, nil
}

// Cluster tells of the brokers and the metadata quorum.
func (c *Client) Cluster(ctx context.Context) (Cluster, error) {
	return receive[Cluster](ctx, c, http.MethodGet, "/api/v1/cluster", nil)
}

// RemoveMember takes a member out of the metadata quorum.
func (c *Client) RemoveMember(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, "/api/v1/cluster/members/"+url.PathEscape(id), nil, &struct{}{})
}

// Decommission has a broker emptied and tells how many partitions it still holds; with
// dryRun it only says whether that can be done.
func (c *Client) Decommission(ctx context.Context, id int32, dryRun bool) (Decommissioned, error) {
	return receive[Decommissioned](ctx, c, http.MethodPost, fmt.Sprintf("/api/v1/cluster/nodes/%d/decommission?dryRun=%t", id, dryRun), nil)
}
