package kafkaconfig

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/config"
)

// SegmentBytesMin is the smallest segment size that Kafka starts with.
const SegmentBytesMin = 1 << 20

type span struct{ low, high int64 }

var anInt = span{0, math.MaxInt32}

// narrower has the topic and broker configs for which Kafka 4.4 accepts fewer values than Tidemark.
// Kafka does not validate bootstrap records, and exits when it reads such a value.
var narrower = map[string]span{
	"segment.bytes":                           {SegmentBytesMin, math.MaxInt32},
	"log.segment.bytes":                       {SegmentBytesMin, math.MaxInt32},
	"log.cleaner.threads":                     {1, math.MaxInt32},
	"group.share.delivery.count.limit":        {2, 10},
	"producer.id.expiration.ms":               anInt,
	"transaction.max.timeout.ms":              anInt,
	"transactional.id.expiration.ms":          anInt,
	"group.min.session.timeout.ms":            anInt,
	"group.max.session.timeout.ms":            anInt,
	"group.initial.rebalance.delay.ms":        anInt,
	"group.consumer.session.timeout.ms":       anInt,
	"group.consumer.heartbeat.interval.ms":    anInt,
	"offsets.commit.timeout.ms":               anInt,
	"log.flush.offset.checkpoint.interval.ms": anInt,
	"replica.fetch.wait.max.ms":               anInt,
	"replica.fetch.backoff.ms":                anInt,
	"replica.socket.timeout.ms":               anInt,

	"transaction.abort.timed.out.transaction.cleanup.interval.ms": anInt,
}

// notZero are the configs for which Kafka accepts -1 and positive values only.
var notZero = []string{"log.retention.ms", "compression.gzip.level"}

// Rejected describes the values that Kafka does not accept.
func Rejected(configs map[string]string) (faults []string) {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		n, err := strconv.ParseInt(strings.TrimSpace(configs[key]), 10, 64)
		allowed, limited := narrower[key]
		switch {
		case key == "group.streams.rack.aware.assignment.tags" && !config.IsDistinctList(configs[key]):
			faults = append(faults, "Kafka accepts no empty or duplicate tag in "+key)
		case err != nil:
		case limited && (n < allowed.low || n > allowed.high):
			faults = append(faults, fmt.Sprintf("Kafka needs %s to be from %d to %d", key, allowed.low, allowed.high))
		case n == 0 && slices.Contains(notZero, key):
			faults = append(faults, fmt.Sprintf("Kafka does not accept %s=0", key))
		}
	}
	return faults
}

// rejectedTogether describes the combinations that Kafka does not start with.
func rejectedTogether(c *config.Broker) (faults []string) {
	for _, rule := range []struct {
		holds bool
		text  string
	}{
		{c.Replica.FetchWaitMaxMs <= min(c.Replica.SocketTimeoutMs, c.ReplicaLagTimeMaxMs),
			"replica.fetch.wait.max.ms to be at most replica.socket.timeout.ms and replica.lag.time.max.ms"},
		{c.LogCleanerDedupeBufferSize/int64(max(c.LogCleanerThreads, 1)) > 1<<20,
			"log.cleaner.dedupe.buffer.size to be more than 1 MiB for each cleaner thread"},
		{c.LogCleanerMinLagMs <= c.LogCleanerMaxLagMs,
			"log.cleaner.min.compaction.lag.ms to be at most log.cleaner.max.compaction.lag.ms"},
		{c.MaxConnectionsPerIP > 0 || c.MaxConnectionsOverrides != "", "max.connections.per.ip to be positive"},
		{c.MaxIdleMs() > c.Security.FailureDelayMs,
			"connections.max.idle.ms to be above connection.failed.authentication.delay.ms"},
		{c.Streams.HeartbeatIntervalMs < c.Streams.SessionTimeoutMs,
			"group.streams.heartbeat.interval.ms to be below group.streams.session.timeout.ms"},
		{c.Share.MaxSessions >= c.Share.MaxSize, "group.share.max.share.sessions to be at least group.share.max.size"},
	} {
		if !rule.holds {
			faults = append(faults, "Kafka needs "+rule.text)
		}
	}
	return faults
}

// groupBounds are Kafka's default bounds for the configs of groups. Tidemark has none.
var groupBounds = map[string]span{
	"consumer.session.timeout.ms":      {45_000, 60_000},
	"consumer.heartbeat.interval.ms":   {5000, 15_000},
	"share.session.timeout.ms":         {45_000, 60_000},
	"share.heartbeat.interval.ms":      {5000, 15_000},
	"share.record.lock.duration.ms":    {15_000, 60_000},
	"share.delivery.count.limit":       {2, 10},
	"share.partition.max.record.locks": {100, 4000},
	"streams.session.timeout.ms":       {45_000, 60_000},
	"streams.heartbeat.interval.ms":    {5000, 15_000},
	"streams.assignment.interval.ms":   {0, 15_000},
	"streams.task.offset.interval.ms":  {15_000, math.MaxInt32},
	"streams.num.standby.replicas":     {0, 2},
	"streams.num.warmup.replicas":      {0, 20},
}

// widenGroupBounds makes Kafka's bounds include the broker's value and those of all groups.
func widenGroupBounds(props map[string]string, groups []map[string]string) {
	for key, bounds := range groupBounds {
		values := []string{props["group."+key]}
		for _, configs := range groups {
			values = append(values, configs[key])
		}
		kind, name, _ := strings.Cut(key, ".")
		name = strings.TrimPrefix(name, "num.")
		for _, text := range values {
			n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
			switch {
			case err != nil:
			case n < bounds.low:
				bounds.low = n
				props["group."+kind+".min."+name] = fmt.Sprint(n)
			case n > bounds.high:
				bounds.high = n
				props["group."+kind+".max."+name] = fmt.Sprint(n)
			}
		}
	}
}
