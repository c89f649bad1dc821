package mirror

import (
	"tidemark/internal/broker/mirror/copier"
	"tidemark/internal/broker/mirror/eventlog"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/broker/mirror/switchover"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// The subpackages' types that callers of Mirrors use.
type (
	Spec = mirrorconfig.Spec

	AlarmProducer      = status.AlarmProducer
	Description        = status.Description
	Drill              = status.Drill
	DrillGroup         = status.DrillGroup
	DrillPartition     = status.DrillPartition
	DrillReport        = status.DrillReport
	DrillRequest       = status.DrillRequest
	DrillStep          = status.DrillStep
	Event              = status.Event
	FailbackRequest    = status.FailbackRequest
	FailoverOrder      = status.FailoverOrder
	GroupPast          = status.GroupPast
	GroupSync          = status.GroupSync
	Loss               = status.Loss
	LossSum            = status.LossSum
	PartitionPlan      = status.PartitionPlan
	PartitionStatus    = status.PartitionStatus
	Preview            = status.Preview
	PreviewRequest     = status.PreviewRequest
	Promotion          = status.Promotion
	Removal            = status.Removal
	RemovalRequest     = status.RemovalRequest
	RemovedItem        = status.RemovedItem
	TransactionalGroup = status.TransactionalGroup
	Replication        = status.Replication
	SplitBrainAlarm    = status.SplitBrainAlarm
	Status             = status.Status
	SwitchoverRequest  = status.SwitchoverRequest
	SwitchoverStatus   = status.SwitchoverStatus
	SyncHealth         = status.SyncHealth
	Verify             = status.Verify
	VerifyPartition    = status.VerifyPartition
	VerifyReport       = status.VerifyReport
	VerifySummary      = status.VerifySummary

	EventSink = eventlog.EventSink

	ForkRequest = host.ForkRequest
	ForkSize    = host.ForkSize
	Forks       = host.Forks
	Groups      = host.Groups
	Node        = host.Node
	Options     = host.Options
	Owned       = host.Owned
	Partition   = host.Partition
	Rules       = host.Rules
	Session     = host.Session
	Source      = host.Source
	Storage     = host.Storage
	VaultLister = host.VaultLister

	Outside        = copier.Outside
	Proposal       = copier.Proposal
	Stepper        = copier.Stepper
	StepperOptions = copier.StepperOptions

	Closed = switchover.Closed
)

// The kinds of errors that operations return.
var (
	ErrUnknownMirror = status.ErrUnknownMirror
	ErrExists        = status.ErrExists
	ErrState         = status.ErrState
	ErrSpec          = mirrorconfig.ErrSpec
	ErrPlan          = status.ErrPlan
	ErrRefusedParts  = status.ErrRefusedParts
	ErrUnknownDrill  = status.ErrUnknownDrill
	ErrNone          = status.ErrNone
)

// Event kinds.
const (
	SplitBrain         = eventlog.SplitBrain
	SourceAhead        = eventlog.SourceAhead
	VerifyDone         = eventlog.VerifyDone
	VerifyDiffers      = eventlog.VerifyDiffers
	Promoted           = eventlog.Promoted
	SwitchoverReturned = eventlog.SwitchoverReturned
	SourceLeftClosed   = eventlog.SourceLeftClosed
	ClosedToWrites     = eventlog.ClosedToWrites
	OpenedToWrites     = eventlog.OpenedToWrites
	GroupClamped       = eventlog.GroupClamped
)

// NewStepper returns one partition's copier for the simulator to drive.
func NewStepper(o StepperOptions) *Stepper { return copier.NewStepper(o) }

// ClosedForSwitchover lists the partitions of this cluster that a switchover has fenced.
func ClosedForSwitchover(image *meta.Image, now types.Millis) []Closed {
	return switchover.ClosedForSwitchover(image, now)
}
