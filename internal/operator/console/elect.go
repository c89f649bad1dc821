package console

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// electTimeout exceeds the ten seconds for which an election waits for replicas' reports.
const electTimeout = 25 * time.Second

// ElectRequest selects the leaderless partitions for a forced election.
type ElectRequest struct {
	// Topic is empty for all topics; Partition is nil for all partitions.
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	DryRun    bool   `json:"dryRun,omitempty"`
}

// ElectResult is the state of the selected partitions that had no leader before the request.
type ElectResult struct {
	Elected    []ElectedLeader  `json:"elected"`
	Leaderless []control.Outage `json:"leaderless"`
}

// ElectedLeader is a partition's new leader.
type ElectedLeader struct {
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	Leader    types.BrokerID `json:"leader"`
}

func (q ElectRequest) validate(image *meta.Image) error {
	t, known := image.TopicByName(q.Topic)
	switch {
	case q.Topic == "" && q.Partition != nil:
		return fmt.Errorf("%w: a partition needs a topic", errInput)
	case q.Topic != "" && !known:
		return fmt.Errorf("%w: topic %q does not exist", errNotFound, q.Topic)
	case q.Partition != nil && (*q.Partition < 0 || *q.Partition >= t.Record.Partitions):
		return fmt.Errorf("%w: topic %q has no partition %d", errNotFound, q.Topic, *q.Partition)
	}
	return nil
}

func (s *Server) clusterElect(r *http.Request, q ElectRequest) (any, error) {
	image := s.node.Image()
	if err := q.validate(image); err != nil {
		return nil, err
	}
	result := ElectResult{Elected: []ElectedLeader{}, Leaderless: []control.Outage{}}
	var forced []control.Outage
	var ids []meta.PartitionID
	for _, o := range control.Outages(image) {
		switch {
		case q.Topic != "" && q.Topic != o.Topic, q.Partition != nil && *q.Partition != o.Partition:
		case q.DryRun || !o.CanForce:
			result.Leaderless = append(result.Leaderless, o)
		default:
			t, _ := image.TopicByName(o.Topic)
			forced, ids = append(forced, o), append(ids, meta.PartitionID{Topic: t.ID, Number: o.Partition})
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), electTimeout)
	defer cancel()
	errs := s.node.Membership().ForceElections(ctx, ids)
	image = s.node.Image()
	for i, o := range forced {
		if rec, _ := image.Partition(ids[i].Topic, o.Partition); rec != nil && !control.NeedsLeader(image, rec) {
			result.Elected = append(result.Elected, ElectedLeader{o.Topic, o.Partition, rec.Leader})
			continue
		}
		if errs[i] != nil {
			o.Reason = errs[i].Error()
		}
		result.Leaderless = append(result.Leaderless, o)
	}
	return result, nil
}

// Elect forces an election among the running replicas of leaderless partitions.
func (c *Client) Elect(ctx context.Context, q ElectRequest) (ElectResult, error) {
	return receive[ElectResult](ctx, c, http.MethodPost, "/api/v1/cluster/elect", q)
}
