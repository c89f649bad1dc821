package status

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
)

// RebuildRequest asks for a lost cluster's topics, groups, ACLs and quotas from its archive.
type RebuildRequest struct {
	// Archive may be empty if the bucket has only one archive of another cluster.
	Archive string `json:"archive,omitempty"`
	// At is as in a RestoreRequest. If it is empty, the newest state is taken.
	At string `json:"at,omitempty"`
	// Topics and Exclude are names, or RE2 expressions that match whole names.
	Topics  []string `json:"topics,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	// RestoreRetention gives the topics their retention limits. If some were rebuilt earlier, no others are added.
	RestoreRetention bool `json:"restoreRetention,omitempty"`
	DryRun           bool `json:"dryRun,omitempty"`
	// CheckObjects makes a dry run look for holes and measure the sizes, which can take minutes.
	CheckObjects bool `json:"checkObjects,omitempty"`
	// AcceptHoles leaves out the records of objects that the archive has lost.
	AcceptHoles bool `json:"acceptHoles,omitempty"`
	// NoConsistent keeps the records after the last consistent point.
	NoConsistent bool `json:"noConsistent,omitempty"`
}

// Rebuild is the preview, the progress or the result of a rebuild.
type Rebuild struct {
	Archive string `json:"archive"`
	// At is the time of the archived state.
	At     types.Millis `json:"at"`
	DryRun bool         `json:"dryRun"`
	// Done is false while the nodes are downloading. The request is then repeated with Archive and At.
	Done bool `json:"done"`
	// Bytes have been downloaded, of about TotalBytes.
	Bytes      int64          `json:"bytes"`
	TotalBytes int64          `json:"totalBytes"`
	Topics     []RebuiltTopic `json:"topics"`
	Groups     int            `json:"groups"`
	// LeftOut are the selected topics of which the archived state lacks a partition.
	LeftOut  []string `json:"leftOut"`
	Warnings []string `json:"warnings"`
	Message  []string `json:"message"`
	// Holes are the offsets that the archive has lost.
	Holes []Hole `json:"holes,omitempty"`
	// A dry run has the Difference to the present cluster, and the most that retention deletes, without replicas.
	Difference    *outcome.Difference `json:"difference,omitempty"`
	ExpiringBytes int64               `json:"expiringBytes,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// Hole is a range of offsets that cannot be restored. To is the first offset after it, and Object the first that it needs.
type Hole struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	From      types.Offset `json:"from"`
	To        types.Offset `json:"to"`
	Object    string       `json:"object"`
}

// RebuiltTopic is one topic of a rebuild.
type RebuiltTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Offsets    int64  `json:"offsets"`
	Bytes      int64  `json:"bytes"`
}
