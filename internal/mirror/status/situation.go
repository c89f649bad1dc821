package status

import (
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// The states of a Situation.
const (
	SituationNotStarted        = "not-started"
	SituationConnecting        = "connecting"
	SituationPaused            = "paused"
	SituationHealthy           = "healthy"
	SituationLagging           = "lagging"
	SituationNotReady          = "not-ready"
	SituationSourceDown        = "source-down"
	SituationSourceDegraded    = "source-degraded"
	SituationSwitchingOver     = "switching-over"
	SituationFailingOver       = "failing-over"
	SituationFailedOver        = "failed-over"
	SituationSourceBack        = "source-back"
	SituationSplitBrain        = "split-brain"
	SituationFenced            = "fenced"
	SituationReturning         = "returning"
	SituationHalted            = "halted"
	SituationRestoring         = "restoring"
	SituationDestructiveChange = "destructive-change"
	SituationStandbyAgain      = "standby-again"
)

// Situation says what is happening to a mirror, what is at risk and what to do next.
type Situation struct {
	State string `json:"state"`
	// Level is pass if there is nothing to do, warn if something should be done, and fail if it is urgent.
	Level     verdict.Level `json:"level"`
	Happening string        `json:"happening"`
	Risk      string        `json:"risk"`
	Next      string        `json:"next"`
	// Command carries out the next step, if one command does.
	Command string `json:"command,omitempty"`
	// Operations are those that apply now, and Suggested the one that is the next step.
	Operations []string `json:"operations"`
	Suggested  string   `json:"suggested,omitempty"`
	// Waiting counts the records that wait in the vault, as the review does.
	Waiting int64 `json:"waiting,omitempty"`
	// WaysBack are present while a Kafka that may have unmirrored records is down.
	WaysBack []WayBack `json:"waysBack,omitempty"`
	// Causes lists each problem once, worst first.
	Causes []Cause `json:"causes,omitempty"`
	// Outages list what is down at the source.
	Outages []Outage `json:"outages,omitempty"`
	// FailoverPrice is present while the source responds, so that a failover would first copy from it.
	FailoverPrice *FailoverPrice `json:"failoverPrice,omitempty"`
	// Primary is present while the mirror's topics are writable here.
	Primary *Primary `json:"primary,omitempty"`
	// OnlyAtSource bounds the records that the old source has and this cluster does not.
	OnlyAtSource int64 `json:"onlyAtSource,omitempty"`
	// Expired bounds the unmirrored records that Kafka has deleted before they could be saved.
	Expired int64 `json:"expired,omitempty"`
	// Uncounted is the number of partitions that have failed over, and that OnlyAtSource does not cover up to now.
	Uncounted int `json:"uncounted,omitempty"`
	// ReturnStartedAt is present while a return is in progress.
	ReturnStartedAt types.Millis `json:"returnStartedAt,omitempty"`
	// ReturnBacklog is present while it copies.
	ReturnBacklog *ReturnBacklog `json:"returnBacklog,omitempty"`
}

// FailoverPrice is what a failover now would lose.
type FailoverPrice struct {
	Statement string `json:"statement"`
	// Lossless is set if the failover is expected to copy all that the source has committed.
	Lossless bool `json:"lossless,omitempty"`
	// Measuring is set if the mirror is behind, and its progress will be known in a few seconds.
	Measuring bool `json:"measuring,omitempty"`
}

// FindingDrained is the code of a failover's finding that it has copied every partition up to the source's end.
const FindingDrained = "drained"

// WayBack is one way to make Apache Kafka the primary again.
type WayBack struct {
	Summary string `json:"summary"`
	// Recommended is set on one of them.
	Recommended bool `json:"recommended,omitempty"`
	// Steps are in order.
	Steps []WayBackStep `json:"steps"`
}

// WayBackStep is something to do, with its command.
type WayBackStep struct {
	Text    string `json:"text"`
	Command string `json:"command"`
}

// Cause is one problem, however many partitions or readiness items have it.
type Cause struct {
	Level verdict.Level `json:"level"`
	// Subject names what is affected, such as "20 partitions" or "users".
	Subject string `json:"subject"`
	// Partitions counts those affected; Detail is then that of the first.
	Partitions int    `json:"partitions,omitempty"`
	Detail     string `json:"detail"`
	Fix        string `json:"fix,omitempty"`
}

// Primary says how clients use this cluster after a failover.
type Primary struct {
	Addresses []Address `json:"addresses"`
	// Producers and Consumers count the connected clients that have used the mirror's topics in the last minute.
	Producers int `json:"producers"`
	Consumers int `json:"consumers"`
	// SilentNodes counts the nodes that did not report, whose clients are therefore left out.
	SilentNodes int `json:"silentNodes,omitempty"`
	// Written counts the offsets appended since the failover. It is -1 if the end of some log is unknown.
	Written int64 `json:"written"`
}

// Address is the bootstrap.servers of one listener.
type Address struct {
	Listener  string `json:"listener"`
	Protocol  string `json:"protocol"`
	Bootstrap string `json:"bootstrap"`
}

// OldSource is a promoted partition at its former source, as last seen.
type OldSource struct {
	End    types.Offset `json:"end"`
	SeenAt types.Millis `json:"seenAt"`
	// Unmirrored bounds the records that only the source has. Some transaction markers count too.
	Unmirrored int64 `json:"unmirrored"`
	// Mirror is set if the partition is a mirror there now.
	Mirror bool `json:"mirror,omitempty"`
}

// Activity is what one node sees of a mirror beyond its partitions.
type Activity struct {
	// Source is "kafka" or "tidemark" if the last check of the old source succeeded. SourceError is why it failed.
	Source      string        `json:"source,omitempty"`
	SourceError string        `json:"sourceError,omitempty"`
	Health      *SourceHealth `json:"health,omitempty"`
	// FenceFault says why the fence at the old source does not hold.
	FenceFault string `json:"fenceFault,omitempty"`
	// NeverMirrored are the topics that the old source has created, recreated or grown without this cluster following.
	NeverMirrored []string `json:"neverMirrored,omitempty"`
	// Producers and Consumers identify the active clients.
	Producers []string `json:"producers,omitempty"`
	Consumers []string `json:"consumers,omitempty"`
	// Change is the newest that the node has noticed, without its size and command.
	Change *DestructiveChange `json:"change,omitempty"`
	// Preview is the newest that the node has made of a return or a restore at the source.
	Preview *LastPreview `json:"preview,omitempty"`
}

// LastPreview says whether a preview was blocked.
type LastPreview struct {
	At      types.Millis `json:"at"`
	Restore bool         `json:"restore,omitempty"`
	// Blockers counts what blocked it, and Blocker is the first of those.
	Blockers int    `json:"blockers,omitempty"`
	Blocker  string `json:"blocker,omitempty"`
}

// The kinds of source.
const (
	SourceKafka    = "kafka"
	SourceTidemark = "tidemark"
)
