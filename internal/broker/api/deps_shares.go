package api

import (
	"context"
	"time"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// ShareGroups is the group coordinator's part in share groups (KIP-932). The rules of Groups apply.
type ShareGroups interface {
	ShareHeartbeat(ctx context.Context, ev group.ShareHeartbeat) share.Answer
	DescribeShare(ctx context.Context, groupID string) group.ShareDescription
	StartOffsets(ctx context.Context, groupID string) ([]group.StartOffset, errcode.Code)
	AlterStartOffsets(ctx context.Context, groupID string, offsets []group.CommitOffset) group.StartOffsetsResponse
	DeleteStartOffsets(ctx context.Context, groupID string, topics []string) group.StartOffsetsResponse
	ShareState(ctx context.Context, req *wire.ShareStateRequest) *wire.ShareStateResponse
}

// Shares delivers the records of this broker's partitions to share groups.
type Shares interface {
	// Serve applies a request to its session, which ends with ctx, the connection's context.
	Serve(ctx context.Context, req *ShareRequest) ShareResult
	// HighWatermarks asks the partitions' leaders. Those that do not answer are left out.
	HighWatermarks(ctx context.Context, partitions []types.TopicPartition) map[types.TopicPartition]types.Offset
}

// The session epochs that open and close a share session.
const (
	ShareOpenEpoch  int32 = 0
	ShareCloseEpoch int32 = -1
)

// ShareRequest is a ShareFetch or ShareAcknowledge request.
type ShareRequest struct {
	Group, Member string
	Epoch         int32
	// IsFetch is set for ShareFetch, whose partitions join the session.
	IsFetch    bool
	Partitions []SharePartition
	Forgotten  []meta.PartitionID
	// Renews allows acknowledgements that renew locks.
	Renews bool

	// Nothing is acquired if MaxRecords is 0.
	MaxRecords, MaxBytes int
	BatchSize            int
	StrictLimit          bool
	MaxWait              time.Duration

	// MayRead reports whether the client may read a topic now.
	MayRead func(types.TopicID) bool
	// Draining is closed when the node shuts down.
	Draining <-chan struct{}
}

// SharePartition is one partition of a ShareRequest.
type SharePartition struct {
	meta.PartitionID
	Acknowledgements []delivery.Acknowledgement
}

// ShareResult is the response to a ShareRequest.
type ShareResult struct {
	// Err rejects the whole request.
	Err          error
	LockDuration types.Millis
	// Partitions holds those that were named, have records or have failed, each once.
	Partitions []*SharePartitionResult
}

// SharePartitionResult is one partition of a ShareResult.
type SharePartitionResult struct {
	meta.PartitionID
	FetchErr, AcknowledgeErr error
	Acquired                 []delivery.Range
	// Records are whole batches that cover Acquired. Release, if not nil, must be called once they are sent.
	Records []wire.Piece
	Release func()
}
