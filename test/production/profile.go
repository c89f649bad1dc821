//go:build kafka

package production

import "time"

// Profile describes a site. Each field works alone, and the zero value is one open, empty broker with one node.
type Profile struct {
	// Age, unless it is zero, adds the topics Events, Changelog and Deleted, and what it counts.
	Age Age
	// SizeMiB is the size of the topic Bulk, which has default segments and was written in transactions.
	SizeMiB int
	// RoundTrip separates the standby from Kafka. Applications are close to the cluster that they use.
	RoundTrip time.Duration
	// Shape gives each side three brokers and three replicas, TLS, SCRAM and ACLs, and runs Kafka Streams.
	Shape bool
	// Platform, unless it is nil, emulates a provider or an operator.
	Platform *Platform

	// KafkaSettings and StandbySettings are added to the configuration of each broker and node.
	KafkaSettings, StandbySettings map[string]string
}

// Age is what a cluster has collected over a year.
type Age struct {
	// LiveKeys is the number of records in each partition of Changelog.
	LiveKeys int
	// IdleGroups have offsets in Changelog, and no members.
	IdleGroups int
	// TransactionalIDs have each committed a transaction during the last six days.
	TransactionalIDs int
}

// Full returns the whole production profile.
func Full() Profile {
	age := Age{LiveKeys: 100_000, IdleGroups: 2000, TransactionalIDs: 1_000_000}
	return Profile{Age: age, SizeMiB: 2048, RoundTrip: 80 * time.Millisecond, Shape: true}
}

// Small returns a profile with every property of Full, and little data.
func Small() Profile {
	p := Full()
	p.Age, p.SizeMiB = Age{LiveKeys: 1000, IdleGroups: 20, TransactionalIDs: 5000}, 24
	return p
}

func (p Profile) isAged() bool { return p.Age != Age{} }

// brokers is the size of each cluster, and the replication factor.
func (p Profile) brokers() int {
	if p.Shape {
		return 3
	}
	return 1
}
