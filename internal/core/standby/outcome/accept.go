package outcome

import (
	"fmt"
	"slices"
	"strings"
)

// Harm names a kind of difference that blocks an operation until the operator accepts it.
type Harm string

// The kinds of harm.
const (
	// OlderRecords leave Kafka, because this cluster does not have them.
	OlderRecords Harm = "older-records"
	// StandbyRecords are lost, because only the standby has them and its vault has no room.
	StandbyRecords Harm = "standby-records"
	// ErasedRecords come back, because one cluster has kept them longer than the primary.
	ErasedRecords Harm = "erased-records"
	// UnreadRecords are deleted by retention before a group has read them.
	UnreadRecords Harm = "unread-records"
	// GroupPosition is lost with a deleted topic.
	GroupPosition Harm = "group-position"
	// SplitApplication means that only some topics of an exactly-once application go back in time.
	SplitApplication Harm = "split-application"
	// NewReaders may read a copy although they are denied the original.
	NewReaders Harm = "new-readers"
	// Lockout means that carried ACLs take permissions from the return's or the mirror's user.
	Lockout Harm = "lockout"
	// Unrehearsed means that Kafka has rejected the rehearsal of a topic's replacement.
	Unrehearsed Harm = "unrehearsed"
	// UnrecordedChanges do not reach Kafka, because more was changed since the failover than is recorded.
	UnrecordedChanges Harm = "unrecorded-changes"
	// RejectedClients use a feature or exceed a limit of Kafka that this cluster allows.
	RejectedClients Harm = "rejected-clients"
	// OldPassword may still work at Kafka, because the return cannot change or remove it there. It is accepted by user.
	OldPassword Harm = "old-password"
	// OldACLs stay at Kafka although they were removed here, because they are outside the mirror's filter.
	OldACLs Harm = "old-acls"
	// BrokerUser may be the one as whom Kafka's brokers authenticate, and its credential is changed. It is accepted by user.
	BrokerUser Harm = "broker-user"
	// OldProducerIDs are issued again by a new Kafka, because they are not used up there.
	OldProducerIDs Harm = "old-producer-ids"
	// UnverifiedTransactions are those of Kafka's other producers while the copy has turned their verification off.
	UnverifiedTransactions Harm = "unverified-transactions"
	// Mismatch means that Kafka differs from the plan at the end.
	Mismatch Harm = "mismatch"
)

var harms = []Harm{OlderRecords, StandbyRecords, ErasedRecords, UnreadRecords, GroupPosition, SplitApplication,
	NewReaders, Lockout, Unrehearsed, UnrecordedChanges, RejectedClients, OldPassword, OldACLs, BrokerUser, OldProducerIDs,
	UnverifiedTransactions, Mismatch}

// On returns the name under which the harm is accepted for one topic.
func (h Harm) On(topic string) string { return string(h) + ":" + topic }

// Accepted lists harms, each alone for all topics or followed by a colon and one topic.
type Accepted []string

// Has reports whether a harm is accepted for a topic.
func (a Accepted) Has(h Harm, topic string) bool {
	return slices.Contains(a, string(h)) || slices.Contains(a, h.On(topic))
}

// Validate rejects a name that no harm has.
func (a Accepted) Validate() error {
	for _, name := range a {
		harm, topic, hasTopic := strings.Cut(name, ":")
		takesNoTopic := slices.Contains([]Harm{
			Mismatch, Lockout, UnrecordedChanges, RejectedClients, OldACLs, OldProducerIDs, UnverifiedTransactions,
		}, Harm(harm))
		if !slices.Contains(harms, Harm(harm)) || hasTopic && (topic == "" || takesNoTopic) {
			return fmt.Errorf("cannot accept %q: use a name that the preview prints, such as %s", name, OlderRecords.On("orders"))
		}
	}
	return nil
}
