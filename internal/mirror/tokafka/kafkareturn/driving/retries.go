package driving

import (
	"errors"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// A leader that fails can leave a batch in the log without a response. Its producer must send it again here, because Kafka
// would not recognize the retry in a copy that has other producer ids.

// retryMs is longer than the default request timeouts of Java and librdkafka.
const retryMs = types.Millis(65_000)

// leaderWatch is what this process has seen of the partitions' leaders.
type leaderWatch struct {
	mu      sync.Mutex
	leaders map[types.TopicPartition]types.BrokerEpoch
	// retriedAt is the time by which producers have repeated what the last change has left without a response.
	retriedAt types.Millis
}

// watchLeaders returns retriedAt, or 0 if Kafka would recognize a retry. Taking a return over from another process counts
// as a change, and so does a replica that is out of sync at its start, because that may be a leader which has just failed.
func (d *returnDriver) watchLeaders() types.Millis {
	if returnway.Of(d.Ret).KeepsBatches {
		return 0
	}
	w, image := running.Remember[leaderWatch](d.Progress), d.Env.Node.Image()
	w.mu.Lock()
	defer w.mu.Unlock()
	hasChanged := w.leaders == nil && d.Ret.Phase != meta.ReturnSaving
	present := map[types.TopicPartition]types.BrokerEpoch{}
	for _, p := range d.Parts {
		if rec, _ := image.Partition(p.ID, p.Partition); rec != nil {
			earlier, wasKnown := w.leaders[p.TopicPartition]
			mayHaveFailed := w.leaders == nil && len(rec.ISR) < len(rec.Replicas)
			hasChanged = hasChanged || mayHaveFailed || wasKnown && earlier != rec.LeaderBrokerEpoch
			present[p.TopicPartition] = rec.LeaderBrokerEpoch
		}
	}
	w.leaders = present
	if hasChanged {
		w.retriedAt = max(d.Env.Node.Now(), d.Ret.HandoverAt) + retryMs // another node's clock may have dated the handover
	}
	return w.retriedAt
}

// awaitRetries returns a reason not to begin a handover yet, or nil.
func (d *returnDriver) awaitRetries() error {
	if d.watchLeaders() > d.Env.Node.Now() {
		return errors.New("a node has restarted or leaders have changed here, " +
			"so producers get a minute to repeat the writes that had no response")
	}
	return nil
}

// mustRepeatHandover reports whether a leader has changed since the handover began.
func (d *returnDriver) mustRepeatHandover() bool {
	return d.Ret.HandoverAt > 0 && d.watchLeaders() > d.Ret.HandoverAt
}
