package status

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
)

// SourceRestoreRequest previews, starts or resumes a restore at the source. Exactly one of
// Prefix, Replace, Groups, ACLs and Finish must be set.
type SourceRestoreRequest struct {
	// At is an RFC 3339 time, or a duration before now such as 90m.
	At string `json:"at"`
	// Archive is the id of an archive to read instead of the history and this cluster's own archive.
	Archive string `json:"archive,omitempty"`
	// AcceptHoles leaves out the records of objects that the archive has lost.
	AcceptHoles bool `json:"acceptHoles,omitempty"`
	// Topics are restored or, with Groups, limit the offsets. Empty: all.
	Topics []string `json:"topics,omitempty"`
	// Prefix creates new topics and groups.
	Prefix string `json:"prefix,omitempty"`
	// Replace names the topics to delete and recreate.
	Replace []string `json:"replace,omitempty"`
	// Renumber names restored topics whose committed records get new, dense offsets; "*" is all.
	Renumber []string `json:"renumber,omitempty"`
	// Groups get their offsets back.
	Groups []string `json:"groups,omitempty"`
	// ACLs adds the ACLs that were removed since, and removes those added unless KeepNewACLs is set.
	ACLs        bool `json:"acls,omitempty"`
	KeepNewACLs bool `json:"keepNewAcls,omitempty"`
	// Finish gives restored topics their retention and compaction back. It takes no time.
	Finish bool `json:"finish,omitempty"`
	// Accept names the harmful differences that do not block the restore.
	Accept []string `json:"accept,omitempty"`
	// FenceACL denies writes to the replaced topics meanwhile. The writing user must be a super user.
	FenceACL bool `json:"fenceAcl,omitempty"`
	// SkipFence replaces topics although Kafka does not allow the settings that stop their writers.
	SkipFence bool `json:"noFence,omitempty"`
	// AdminConfig holds client properties for writing. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	// ReplicationFactor is that of the restored topics. 0: the original's, or else as in a return.
	ReplicationFactor int16 `json:"replicationFactor,omitempty"`
	// KeepBrokerSettings replays transactions through Kafka's coordinators.
	KeepBrokerSettings bool `json:"keepBrokerSettings,omitempty"`
	// Plan is the preview's id, which a start or resume must quote.
	Plan string `json:"plan,omitempty"`
}

// SourceRestorePlan is the preview of a restore at the source.
type SourceRestorePlan struct {
	Mirror    string       `json:"mirror"`
	ClusterID string       `json:"clusterId"`
	At        types.Millis `json:"at"`
	// Plan is empty while there are blockers.
	Plan string `json:"plan"`
	// Resumes is set if this is the plan of a restore that has already begun.
	Resumes bool                 `json:"resumes,omitempty"`
	Topics  []SourceRestoreTopic `json:"topics"`
	// Settings are the changes to Kafka's broker settings, if the records turn out to have transactions.
	Settings []meta.ReturnSetting  `json:"settings,omitempty"`
	Offsets  []meta.RestoredOffset `json:"offsets"`
	// AddACLs and RemoveACLs describe one ACL each.
	AddACLs    []string `json:"addAcls,omitempty"`
	RemoveACLs []string `json:"removeAcls,omitempty"`
	// Difference is what the restore changes at the source. It is absent if a blocker keeps it from being computed.
	Difference *outcome.Difference `json:"difference,omitempty"`
	Blockers   []string            `json:"blockers,omitempty"`
	// Proposed lists the topics to replace together, if the request would split exactly-once applications.
	Proposed []string `json:"proposed,omitempty"`
	// Grants are the kafka-acls.sh commands for the missing permissions.
	Grants []string `json:"grants,omitempty"`
	// Message states the consequences.
	Message []string `json:"message,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// SourceRestoreTopic is the preview of one topic.
type SourceRestoreTopic struct {
	Topic string `json:"topic"`
	Of    string `json:"of"`
	// Mode is create or replace.
	Mode       string `json:"mode"`
	Partitions int    `json:"partitions"`
	Replicas   int16  `json:"replicas"`
	// Renumber is set if the records get new offsets.
	Renumber bool `json:"renumber,omitempty"`
	// Offsets counts the restored offsets, and Newer those that move from the source to the vault.
	Offsets  int64                `json:"offsets"`
	Newer    int64                `json:"newer"`
	Settings []meta.ReturnSetting `json:"settings,omitempty"`
}
