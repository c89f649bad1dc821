package returnplan

import (
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
)

// Whether Kafka can have a guest matters to both ways: one needs it, and the other recommends it.

// HostingQuestion asks what decides whether Kafka can have a guest.
type HostingQuestion struct{}

// Hosting leaves out what Kafka does not show.
type Hosting struct {
	// MetadataVersion is the level of that feature, or 0.
	MetadataVersion int16
	IsStrimzi       bool
	// Hosts are the brokers' advertised names.
	Hosts []string
	// Reassigning are the planned partitions whose replicas are being moved.
	Reassigning []types.TopicPartition
}

// TakeoverQuestion asks whether a guest could rehearse on a temporary topic whose name begins with that of a returned one.
type TakeoverQuestion struct{ Topic string }

// Takeover is Kafka's verdict.
type Takeover struct {
	// Denied are the operations that the user lacks on the topics with the prefix.
	Denied    Operations
	Prefix    string
	Rejection *Failure
}

// leastMetadataVersion is 3.9-IV0.
const leastMetadataVersion = 21

// confluentTiering turns on the tiered storage of Confluent Server.
const confluentTiering = "confluent.tier.enable"

// managedDomains end the brokers' names at services that hide their controllers.
var managedDomains = []string{".confluent.cloud", ".aivencloud.com", ".servicebus.windows.net", ".cloud.goog"}

func isManagedHost(host string) bool {
	isMSK := strings.HasSuffix(host, ".amazonaws.com") && strings.Contains(host, ".kafka")
	return isMSK || slices.ContainsFunc(managedDomains, func(domain string) bool { return strings.HasSuffix(host, domain) })
}

// WhyNoGuest says why Kafka cannot have a guest for the planned topics, or returns "".
func (p *Planning) WhyNoGuest() string {
	var tiered []string
	for _, t := range p.Topics {
		c := t.Target.Configs
		isOn := func(key string) bool { return isTrue(c.Final(key)) || isTrue(presentConfigs(c).Final(key)) }
		if isOn(remoteStorage) || isOn(confluentTiering) {
			tiered = append(tiered, t.Name)
		}
	}
	switch {
	case strings.HasPrefix(p.Facts.Kafka.ClusterID, "redpanda."):
		return "it is Redpanda, which has another protocol between its brokers"
	case p.Facts.Kafka.HasZooKeeper:
		return "it shows no KRaft controllers, as with ZooKeeper"
	case len(tiered) > 0:
		return "a truncation does not reach the tiered storage of " + phrase.Names(tiered)
	}
	switch h := Ask(p.Draft, p.Facts.Known.Hosting, HostingQuestion{}); {
	case h.IsStrimzi:
		return "Strimzi unregisters brokers that it does not know"
	case slices.ContainsFunc(h.Hosts, isManagedHost):
		return "a managed service hides its controllers"
	case h.MetadataVersion > 0 && h.MetadataVersion < leastMetadataVersion:
		return "its metadata.version is older than 3.9"
	}
	return ""
}

const codeGuestLeft = "guest-left"

// leftToGuest names the partitions that an earlier return has not given back.
func (f *Facts) leftToGuest() (partitions []string) {
	for _, t := range f.Topics {
		if at := f.Kafka.Topics[t.Name]; at != nil && f.Copying(t.Name) == nil {
			for _, n := range at.WithGuest {
				partitions = append(partitions, types.TopicPartition{Topic: t.Name, Partition: n}.String())
			}
		}
	}
	return partitions
}

func (f *Facts) hasLeftGuest() bool { return len(f.leftToGuest()) > 0 }

// blockLeftGuest precedes the survey, because such a partition may have no leader.
func blockLeftGuest(p *Planning) {
	p.Draft.Notes.AddFor(Blocker(codeGuestLeft, "An earlier return has left its temporary broker %d as a replica at Kafka. "+
		"Where there is no leader, hold an unclean election with kafka-leader-election.sh. "+
		"Then remove that broker with kafka-reassign-partitions.sh from", takeover.Guest), p.Facts.leftToGuest()...)
}
