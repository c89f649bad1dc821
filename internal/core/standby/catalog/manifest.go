// Package catalog defines the manifests of an archive in object storage, and decides what can be
// restored from them, where an upload continues and what has expired. docs/internals/format/archive.md
// specifies the format.
package catalog

import (
	"fmt"
	"strconv"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Version is the format that this release writes and reads.
const Version = 1

// Manifest is what one node has archived in one round.
type Manifest struct {
	Version int `json:"version"`
	// Previous is the name of the stream's previous manifest, or empty in its first.
	Previous   string       `json:"previous,omitempty"`
	IntervalMs types.Millis `json:"intervalMs"`
	// State is the node's whole state in a full manifest, and otherwise the changes since Previous.
	State State  `json:"state"`
	Packs []Pack `json:"packs,omitempty"`
}

// Validate rejects the counts by which a reader would allocate or loop without bound.
func (m *Manifest) Validate() error {
	const partitionsMax = 10_000_000
	var partitions int64
	for _, t := range m.State.Topics {
		if t == nil {
			continue
		}
		partitions += int64(t.Partitions)
		if t.Partitions < 0 || partitions > partitionsMax {
			return fmt.Errorf("topic %q has %d partitions", t.Name, t.Partitions)
		}
	}
	return nil
}

// Pack is an object that consists of record batches, as they are in a log.
type Pack struct {
	// Name is empty if no extent has a batch.
	Name      string   `json:"name,omitempty"`
	VersionID string   `json:"versionId,omitempty"`
	Extents   []Extent `json:"extents"`
}

// Extent holds the batches of one run whose last offsets are at least From and below To.
type Extent struct {
	Partition PartitionID  `json:"partition"`
	Run       int64        `json:"run"`
	From      types.Offset `json:"from"`
	To        types.Offset `json:"to"`
	Position  int64        `json:"position"`
	Size      int64        `json:"size"`
	CRC32C    uint32       `json:"crc32c"`
}

// PartitionID is a partition of one incarnation of a topic.
type PartitionID struct {
	Topic  types.TopicID
	Number int32
}

func (id PartitionID) String() string { return fmt.Sprintf("%s.%d", id.Topic, id.Number) }

// MarshalText writes TOPIC-ID.NUMBER.
func (id PartitionID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (id *PartitionID) UnmarshalText(text []byte) error {
	topic, digits, _ := strings.Cut(string(text), ".")
	number, err := strconv.ParseUint(digits, 10, 31)
	if err != nil {
		return fmt.Errorf("partition %q: want TOPIC-ID.NUMBER", text)
	}
	id.Number = int32(number)
	return id.Topic.UnmarshalText([]byte(topic))
}

// State is what one node knows. Its values are never modified. In a list of changes, nil removes a key.
type State struct {
	// Every node records these parts of the cluster's metadata.
	Cluster *Cluster                 `json:"cluster,omitempty"`
	Topics  map[types.TopicID]*Topic `json:"topics,omitempty"`
	// A partition is recorded by its leader, and has an entry in both maps.
	Positions map[PartitionID]*Position `json:"positions,omitempty"`
	Chains    map[PartitionID]*Chain    `json:"chains,omitempty"`
	// Coordinators has the partitions of __consumer_offsets whose groups are in Groups.
	Coordinators map[int32]*Coordinator `json:"coordinators,omitempty"`
	Groups       map[string]*Group      `json:"groups,omitempty"`
	// GroupsChanged is when the node first read the present offsets, or 0. It and the following are absent before release 0.5.0.
	GroupsChanged types.Millis `json:"groupsChanged,omitempty"`
	// Points and PointTopics are the node's newest consistent point of each Topic.Origin.
	Points      map[string]*restorepoint.Times        `json:"points,omitempty"`
	PointTopics map[types.TopicID]*restorepoint.Topic `json:"pointTopics,omitempty"`
}

// Cluster is the metadata apart from the topics. It has no credentials.
type Cluster struct {
	ID string `json:"id"`
	// Coordinators is the number of partitions of __consumer_offsets, or 0.
	Coordinators int32 `json:"coordinators,omitempty"`
	// Defaults are the values of the topic configs that a topic does not set, since release 0.5.0.
	Defaults map[string]string `json:"defaults,omitempty"`
	// Inherited has the broker settings that came from the source with the id InheritedFrom, since release 0.6.0.
	Inherited     map[string]string `json:"inherited,omitempty"`
	InheritedFrom string            `json:"inheritedFrom,omitempty"`
	Mirrors       []Mirror          `json:"mirrors,omitempty"`
	ACLs          []ACL             `json:"acls,omitempty"`
	Entities      []EntityConfig    `json:"entities,omitempty"`
}

// Mirror is a mirror without its client properties and settings.
type Mirror struct {
	Name            string   `json:"name"`
	Bootstrap       []string `json:"bootstrap"`
	Topics          string   `json:"topics,omitempty"`
	Exclude         string   `json:"exclude,omitempty"`
	Groups          string   `json:"groups,omitempty"`
	SourceClusterID string   `json:"sourceClusterId,omitempty"`
	// Gap is set if the mirror was paused, or the history did not know the source's state.
	Gap *SourceGap `json:"gap,omitempty"`
	// SourceACLs is nil unless the mirror had recently read its source's ACLs.
	SourceACLs *[]acl.Binding `json:"sourceAcls,omitempty"`
	// GroupsStale means that the mirror had not recently read its source's group offsets.
	GroupsStale bool `json:"groupsStale,omitempty"`
}

// SourceGap has one of the history's causes. Since is the last time that the source's state was known, or 0.
type SourceGap struct {
	Cause string       `json:"cause"`
	Since types.Millis `json:"since,omitempty"`
}

// ACL is an access control entry of the archived cluster.
type ACL struct {
	Binding acl.Binding `json:"binding"`
	// Mirror had copied the entry, unless it is empty.
	Mirror string `json:"mirror,omitempty"`
}

// EntityConfig is a group's settings or a client quota.
type EntityConfig struct {
	Group   string            `json:"group,omitempty"`
	User    string            `json:"user,omitempty"`
	Client  string            `json:"client,omitempty"`
	Configs map[string]string `json:"configs"`
	Mirror  string            `json:"mirror,omitempty"`
}

// Topic is a topic's metadata.
type Topic struct {
	ID         types.TopicID `json:"id"`
	Name       string        `json:"name"`
	Partitions int32         `json:"partitions"`
	Replicas   int           `json:"replicas"`
	MinISR     int           `json:"minIsr"`
	// Configs has the source's retention also where the standby applied another.
	Configs map[string]string `json:"configs,omitempty"`
	// Inherited are the keys in Configs that the topic did not set itself, in order.
	Inherited []string `json:"inherited,omitempty"`
	// Mirror copies the topic, or did until a failover.
	Mirror   string        `json:"mirror,omitempty"`
	SourceID types.TopicID `json:"sourceId,omitzero"`
	// Writable means that clients could write to the topic here, as after a failover.
	Writable bool `json:"writable,omitempty"`
	// Deleted means that the source had deleted the topic, and the standby kept its copy.
	Deleted bool `json:"deleted,omitempty"`
	// Source is nil if the history did not have the source's version of the topic.
	Source *SourceTopic `json:"source,omitempty"`
}

// SourceTopic has the settings and the replication factor at the source.
type SourceTopic struct {
	Configs  map[string]string `json:"configs"`
	Replicas int16             `json:"replicas"`
}

// Position is the archived range of a partition.
type Position struct {
	Start types.Offset `json:"start"`
	End   types.Offset `json:"end"`
	// AsOf is when the archive last had all committed records. 0 means at the manifest's time.
	AsOf types.Millis `json:"asOf,omitempty"`
	// Tail identifies the last archived batch, so that a leader can check that its log continues it.
	Tail Tail `json:"tail"`
	// Bytes estimates the size of the range in the packs.
	Bytes         int64 `json:"bytes,omitempty"`
	Transactional bool  `json:"transactional,omitempty"`
	// Cleaned is how far compaction had reached when the chain began, since release 0.5.0.
	Cleaned types.Offset `json:"cleaned,omitempty"`
	// Unchecked means that the log had copied compaction gaps and was not compared with its source yet.
	Unchecked bool `json:"unchecked,omitempty"`
	// Source is what the leader of a mirrored partition had last seen of the source.
	Source SourceRange `json:"source,omitzero"`
}

// Tail identifies a batch. Next is 0 if its checksum is unknown.
type Tail struct {
	Timeline string            `json:"timeline,omitempty"`
	Epoch    types.LeaderEpoch `json:"epoch"`
	Next     types.Offset      `json:"next,omitempty"`
	CRC      uint32            `json:"crc,omitempty"`
}

// SourceRange has the source's log start, and its log end if the mirror was lagging.
type SourceRange struct {
	Known       bool         `json:"known"`
	Start       types.Offset `json:"start"`
	End         types.Offset `json:"end,omitempty"`
	Unreachable bool         `json:"unreachable,omitempty"`
}

// Coordinator is a partition of __consumer_offsets. AsOf is as in a Position.
type Coordinator struct {
	AsOf types.Millis `json:"asOf,omitempty"`
}

// Group has a group's committed offsets.
type Group struct {
	Coordinator int32    `json:"coordinator"`
	Offsets     []Offset `json:"offsets"`
	// HasMembers means that it had consumers in the archived cluster, so that no mirror wrote its offsets.
	HasMembers bool `json:"hasMembers,omitempty"`
}

// Offset is a committed offset.
type Offset struct {
	Partition PartitionID  `json:"partition"`
	Offset    types.Offset `json:"offset"`
	Metadata  string       `json:"metadata,omitempty"`
}
