package status

import (
	"fmt"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
)

// Preview is what a failback would do, as `mirror preview` prints it.
type Preview struct {
	Mirror          string `json:"mirror"`
	SourceClusterID string `json:"sourceClusterId"`
	// Plan is to be quoted by the failback: it names the facts of all partitions,
	// and no longer holds once one of them is another (R24).
	Plan string `json:"plan"`
	// PlanNeeded: without the plan the failback is refused.
	PlanNeeded bool `json:"planNeeded"`
	// Records and Bytes are what would be cut from the leaders' logs, into their vaults;
	// of the records Markers are no data, but markers of transactions.
	Records    int64           `json:"records"`
	Markers    int64           `json:"markers,omitempty"`
	Bytes      int64           `json:"bytes"`
	Partitions []PartitionPlan `json:"partitions"`
	// NewTopics are the source's that aren't here: they would be made and copied whole.
	NewTopics []string `json:"newTopics,omitempty"`
	// Leaderless names the partitions that the failback would leave out, because they have no leader here.
	Leaderless []string `json:"leaderless,omitempty"`
	// LeaderlessTopics are the topics of those partitions.
	LeaderlessTopics []string `json:"-"`
	// KeptRights names the grants and users that would stay in force although the source may have revoked them.
	KeptRights []string `json:"keptRights,omitempty"`
	// Message says it in words, line by line.
	Message []string `json:"message,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// Amount says in words what would go.
func (p *Preview) Amount() string {
	data := p.Records - p.Markers
	if p.Markers == 0 {
		return fmt.Sprintf("%d records (%d bytes)", data, p.Bytes)
	}
	return fmt.Sprintf("%d records and %d transaction markers (%d bytes)", data, p.Markers, p.Bytes)
}

// PartitionPlan is the dry run of a failback at one partition's leader.
type PartitionPlan struct {
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	Node      types.BrokerID `json:"node"` // the leader: its vault keeps what is cut from it
	PlanID    string         `json:"planId"`
	// Relation of our timelines to the source's: equal, behind, ahead, fork, unrelated, empty.
	Relation string `json:"relation"`
	// IsRelated is set if the log shares a timeline with the source's, even if it is empty.
	IsRelated bool         `json:"related,omitempty"`
	LogEnd    types.Offset `json:"logEnd"`
	// CutAt is the first offset that would go, LogEnd if none does.
	CutAt types.Offset      `json:"cutAt"`
	Cuts  []core.PlannedCut `json:"cuts"`
	// Of what would go: records, how many of them are markers of transactions, bytes,
	// times (-1: none), and how many producers wrote it.
	Records      int64        `json:"records"`
	Markers      int64        `json:"markers,omitempty"`
	Bytes        int64        `json:"bytes"`
	MinTimestamp types.Millis `json:"minTimestamp"`
	MaxTimestamp types.Millis `json:"maxTimestamp"`
	Producers    int          `json:"producers"`
	// Gap: the source's log starts above what would be left here (R28).
	Gap bool `json:"gap,omitempty"`
	// Refused says why a failback would be refused with the plan in hand, empty if it would not.
	Refused string `json:"refused,omitempty"`
	// PlanNeeded: the partition asks for the plan.
	PlanNeeded bool `json:"planNeeded,omitempty"`
	// PlanWhy says why, empty if it doesn't.
	PlanWhy string `json:"planWhy,omitempty"`
	// Groups had read past CutAt.
	Groups []GroupPast `json:"groups,omitempty"`
}

// GroupPast is a group whose committed offset lies beyond a cut.
type GroupPast struct {
	Group  string       `json:"group"`
	Offset types.Offset `json:"offset"`
}

// PreviewRequest bounds a preview.
type PreviewRequest struct {
	// Topics are names; empty: all that the mirror's expressions fit.
	Topics []string `json:"topics,omitempty"`
	// Rollback gives up what this cluster was promoted to.
	Rollback bool `json:"rollback,omitempty"`
	// Failover previews a consistent failover instead.
	Failover bool `json:"failover,omitempty"`
	// GroupsAhead, with Failover, is the choice that the failover would have.
	GroupsAhead GroupsAhead `json:"groupsAhead,omitempty"`
	// Point, with Failover, is the query parameter "consistent".
	Point PointChoice `json:"-"`
}

// PointChoice says whether a previewed failover uses a consistent point. The zero value means that it does.
// The preview of a failover without a point has no plan.
type PointChoice string

// The other choices.
const (
	PointIfDefault PointChoice = "default"
	PointNone      PointChoice = "false"
)

// KeptRights is the name under which a failback accepts Preview.KeptRights.
const KeptRights = "kept-rights"

// FailbackRequest makes topics that exist here mirrors of another cluster.
type FailbackRequest struct {
	PreviewRequest
	// Plan is the preview's. It may be left out where nothing would be cut.
	Plan string `json:"plan,omitempty"`
	// Accept has KeptRights if the failback may keep those of the preview.
	Accept []string `json:"accept,omitempty"`
	// DryRun gives the preview alone.
	DryRun bool `json:"dryRun,omitempty"`
}
