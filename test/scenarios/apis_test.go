//go:build kafka

package scenarios

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The prefixes of the coverage of APIs: those that Tidemark serves, and those that a scenario sent to it.
const (
	apiServed = "API served: "
	apiUsed   = "API used: "
)

// notGenerated are the served APIs that no scenario sends, apart from those that only describe or list.
var notGenerated = []kmsg.Key{
	// They change nothing that lasts.
	kmsg.OffsetForLeaderEpoch, kmsg.Heartbeat, kmsg.ShareGroupHeartbeat,
	// The client suite covers it with a real Kafka Streams application.
	kmsg.StreamsGroupHeartbeat,
	// Only brokers and the abort of a hanging transaction send it.
	kmsg.WriteTxnMarkers,
	// They change the cluster's members and features, which are documented differences from Kafka.
	kmsg.UpdateFeatures, kmsg.UnregisterBroker,
}

// sentByJava are the APIs that only the Java producers send, whose requests apiCounter does not see.
var sentByJava = []kmsg.Key{kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit}

// apiCounter is a franz-go hook that notes the APIs of the requests that a cluster's clients send.
type apiCounter struct{ keys sync.Map }

func (c *apiCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	c.keys.Store(key, true)
}

// coverServedAPIs notes each API that Tidemark serves and that a complete run must use.
func (r *run) coverServedAPIs() {
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(r.ctx, r.tidemark.client)
	r.must(err)
	for _, api := range versions.ApiKeys {
		key := kmsg.Key(api.ApiKey)
		onlyReads := strings.Contains(key.Name(), "Describe") || strings.HasPrefix(key.Name(), "List")
		isKafkas := kmsg.RequestForKey(api.ApiKey) != nil
		r.coverIf(isKafkas && !onlyReads && !slices.Contains(notGenerated, key), apiServed+key.Name())
	}
}

// coverUsedAPIs notes the APIs that the scenario has sent to Tidemark.
func (r *run) coverUsedAPIs() {
	for key := range r.tidemark.apis.keys.Range {
		r.cover(apiUsed + kmsg.NameForKey(key.(int16)))
	}
	for _, key := range sentByJava {
		r.coverIf(r.history[committedInTransaction], apiUsed+key.Name())
	}
}

const committedInTransaction = "a transaction has committed offsets at Tidemark"

// twinFeatures are what a complete run of the twin's scenarios must exercise, besides the served APIs.
var twinFeatures = []string{
	"standby: three nodes", "event: compaction ran", "event: Kafka restarted", "operator: printed replay",
	"undo: bad records", "undo: deletion",
	"return: recommended", "return: rebuild", "return: renumber", "return: new cluster",
	"operator: truncated Kafka", awkwardTails, manySmallGaps, deletionUnderProducer,
	streamsRan, listenerRan, lostPages, supervised, followedManual, abortedReturn, distantReturn, deliveredTail,
	returnedWithGuest, guestAfterAbort, clientAfterAbort, guestWasRestarted,
	string(oldTopic), string(overtakenKey), earlyPreview, countedRepeats,
}
