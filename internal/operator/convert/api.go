package convert

import (
	"errors"

	"tidemark/internal/core/group"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/statetopics"
)

// ErrRejected marks a step that is not possible in the present state.
var ErrRejected = errors.New("rejected")

// Phase is how far a node has come.
type Phase string

// The phases. Only Prepared and Converted survive a restart.
const (
	Starting  Phase = "starting"
	Running   Phase = "running"
	Paused    Phase = "paused"
	Stopped   Phase = "stopped"
	Prepared  Phase = "prepared"
	Converted Phase = "converted"
)

// Step is one request to a node.
type Step string

// The steps; see the package comment.
const (
	StepCheck   Step = "check"
	StepPause   Step = "pause"
	StepStop    Step = "stop"
	StepPrepare Step = "prepare"
	StepCommit  Step = "commit"
	StepExit    Step = "exit"

	StepInspect Step = "inspect"
	StepRetract Step = "retract"
	StepResume  Step = "resume"

	StepListDrill   Step = "list-drill"
	StepWriteDrill  Step = "write-drill"
	StepRemoveDrill Step = "remove-drill"
)

// Status is a node's part in a conversion.
type Status struct {
	NodeID    types.BrokerID `json:"nodeId"`
	ClusterID string         `json:"clusterId"`
	Phase     Phase          `json:"phase"`
	// ID is that of the conversion under way, if any.
	ID      string   `json:"id,omitempty"`
	Members []Member `json:"members"`
}

// Member is a node of the cluster. HTTP is empty if it is down or has no API.
type Member struct {
	ID   types.BrokerID `json:"id"`
	HTTP string         `json:"http,omitempty"`
}

// Request is the same for every node and step, except that only the steps that write have a Plan.
type Request struct {
	// ID is random for each attempt. The ids that Kafka gets are derived from it.
	ID           string       `json:"id"`
	KafkaVersion string       `json:"kafkaVersion,omitempty"`
	Drill        string       `json:"drill,omitempty"`
	Ports        []int32      `json:"ports,omitempty"`
	At           types.Millis `json:"at,omitempty"`
	// AcceptsRetries is set if the operator has accepted DoubledRetries.
	AcceptsRetries bool `json:"acceptsRetries,omitempty"`
	// Password is the one that Kafka's controllers share.
	Password string `json:"password,omitempty"`
	Plan     *Plan  `json:"plan,omitempty"`
}

// Report is a node's response to a step.
type Report struct {
	Findings  *Findings  `json:"findings,omitempty"`
	Inventory *Inventory `json:"inventory,omitempty"`
	Output    *Output    `json:"output,omitempty"`
	// Removed is set if the node had directories of a drill, and has deleted them.
	Removed bool `json:"removed,omitempty"`
}

// Findings are the result of a node's check.
type Findings struct {
	// Problems need the operator, whereas Waiting usually pass by themselves.
	Problems []string `json:"problems,omitempty"`
	Waiting  []string `json:"waiting,omitempty"`
	Notes    []string `json:"notes,omitempty"`
	// Expiring has, by partition, the offset below which only an outage has kept records from expiring.
	Expiring map[string]types.Offset `json:"expiring,omitempty"`
	// Positions has the lowest position of any group in each promoted partition.
	Positions map[string]types.Offset `json:"positions,omitempty"`
}

// Output says where a node's Kafka is.
type Output struct {
	NodeID     types.BrokerID `json:"nodeId"`
	Bootstrap  string         `json:"bootstrap"`
	Controller string         `json:"controller"`
	Properties string         `json:"properties"`
	LogDirs    []string       `json:"logDirs"`
	Replicas   int            `json:"replicas"`
	Bytes      int64          `json:"bytes"`
}

// Inventory is what a node holds once writes have stopped.
type Inventory struct {
	// Metadata is a digest of all that Kafka gets of it.
	Metadata string `json:"metadata"`
	Logs     []Log  `json:"logs"`
	// GroupsRead lists the partitions of __consumer_offsets, out of GroupPartitions, that Offsets and Shares are from.
	GroupsRead      []int32                `json:"groupsRead,omitempty"`
	GroupPartitions int32                  `json:"groupPartitions"`
	Offsets         []statetopics.Offset   `json:"offsets,omitempty"`
	Shares          []group.SharePartition `json:"shares,omitempty"`
}

// Log describes one replica.
type Log struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Dir       int          `json:"dir,omitempty"` // its position in log.dirs
	End       types.Offset `json:"end"`
	// LastEpoch is that of the last record, and Epoch the highest that the node knows.
	LastEpoch types.LeaderEpoch `json:"lastEpoch"`
	Epoch     types.LeaderEpoch `json:"epoch"`
	// State is a digest of what an internal topic's replica holds.
	State string `json:"state,omitempty"`
}

// Plan is what each node needs to know of the others.
type Plan struct {
	// Topics has a placement for each partition.
	Topics  map[string][]Placement `json:"topics"`
	Offsets []statetopics.Offset   `json:"offsets,omitempty"`
	Shares  []group.SharePartition `json:"shares,omitempty"`
}

// Placement is a partition's part of a plan.
type Placement struct {
	// Epoch is the highest leader epoch that any node knows. A larger margin would lock out the
	// clients that have seen it, if the cluster goes back.
	Epoch types.LeaderEpoch `json:"epoch"`
	// Dirs has each replica's position in its log.dirs, in the order of the node ids.
	Dirs []int `json:"dirs"`
}
