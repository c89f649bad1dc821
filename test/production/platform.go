//go:build kafka

package production

import (
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Platform emulates what a provider or an operator adds to Apache Kafka. It follows their documentation, and proves
// nothing about the real service. Its rules for requests apply at Kafka's distant addresses.
type Platform struct {
	// Settings are the brokers'.
	Settings map[string]string
	// AdminOnCluster, unless it is nil, makes Admin an ordinary user with these operations on the cluster.
	AdminOnCluster []kadm.ACLOperation
	// OwnTopic is written every second, and read by OwnGroup if that is set.
	OwnTopic, OwnGroup string
	// HidesInternalTopics removes the coordinators' topics from the metadata.
	HidesInternalTopics bool
	// MaxVersions limits APIs. NotOffered removes one.
	MaxVersions map[kmsg.Key]int16

	// Editable, unless it is nil, lists the topic settings that may be set. Broker settings are then fixed.
	Editable []string
	// AtLeast and AtMost bound numeric topic settings.
	AtLeast, AtMost map[string]int64
	// CompactsInSteps rejects a direct change of cleanup.policy from delete to compact,delete.
	CompactsInSteps bool
	// ForcesReplicas silently gives a topic a replica on every broker. RequiresReplicas rejects any other number.
	ForcesReplicas, RequiresReplicas bool

	// ReconcileEvery, unless it is zero, runs operators that revert changes to the declared topics and to ACLs.
	ReconcileEvery time.Duration
}

// NotOffered is the highest version of an API that a platform does not have.
const NotOffered = -1

// SelfManaged is Apache Kafka as it is, behind a link that a test can disconnect.
func SelfManaged() *Platform { return &Platform{} }

// editableEverywhere returns the topic settings that both providers allow, and some more.
func editableEverywhere(more ...string) []string {
	return append(more, "cleanup.policy", "delete.retention.ms", "max.message.bytes", "retention.ms", "retention.bytes",
		"min.compaction.lag.ms", "max.compaction.lag.ms",
		"message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms")
}

// MSK emulates Amazon MSK with Express brokers and SCRAM.
func MSK() *Platform {
	const day = "86400000"
	return &Platform{
		Settings: map[string]string{
			"allow.everyone.if.no.acl.found":      "true",
			"log.message.timestamp.before.max.ms": day, "log.message.timestamp.after.max.ms": day,
		},
		AdminOnCluster: []kadm.ACLOperation{kadm.OpAll},
		OwnTopic:       "__amazon_msk_canary", OwnGroup: "amazon.msk.canary.group.broker-1",
		Editable:       editableEverywhere("compression.type"),
		AtLeast:        map[string]int64{"max.compaction.lag.ms": (7 * 24 * time.Hour).Milliseconds()},
		ForcesReplicas: true,
	}
}

// ConfluentCloud emulates a Standard cluster of Confluent Cloud.
func ConfluentCloud() *Platform {
	return &Platform{
		AdminOnCluster:      []kadm.ACLOperation{kadm.OpCreate, kadm.OpDescribe, kadm.OpIdempotentWrite, kadm.OpAlter},
		MaxVersions:         map[kmsg.Key]int16{kmsg.WriteTxnMarkers: NotOffered}, // Apache Kafka would accept Alter for it
		HidesInternalTopics: true,
		Editable:            editableEverywhere("min.insync.replicas", "segment.bytes", "segment.ms"),
		AtLeast:             map[string]int64{"segment.bytes": 52_428_800},
		AtMost:              map[string]int64{"delete.retention.ms": 60_566_400_000},
		CompactsInSteps:     true, RequiresReplicas: true,
	}
}

// Strimzi emulates its Topic Operator, its User Operator and Cruise Control. The operators run far more often
// than every two minutes, so that a short copy meets them as a long one would.
func Strimzi() *Platform {
	return &Platform{OwnTopic: "strimzi.cruisecontrol.metrics", ReconcileEvery: 5 * time.Second}
}
