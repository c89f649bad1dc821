package writeback

const (
	// Lanes is how many partitions a broker works on at once. It bounds memory and connections.
	Lanes = 16
	// FillersPerRequest bounds the markers of one request.
	FillersPerRequest = 1000
)

// Work counts the steps of a pipelined copy with equal offsets. The other methods' costs follow from it.
type Work struct {
	Bytes, Batches int64
	// Waits counts the round trips in which the copy waits for all that is in flight.
	Waits int64
	// Transactions are those at Kafka. Markers are the fillers within merged ones.
	Transactions, Markers int64
	// Gaps counts the other gaps, and GapOffsets their offsets.
	Gaps, GapOffsets int64
}

// OfAnyRound is the work that a copy has however little it writes, so it says nothing about the applications.
var OfAnyRound = Work{Waits: 2, Transactions: 1}

// Without returns the work that is left without a part of it.
func (w Work) Without(part Work) Work {
	less := func(all, some int64) int64 { return max(0, all-some) }
	return Work{less(w.Bytes, part.Bytes), less(w.Batches, part.Batches), less(w.Waits, part.Waits),
		less(w.Transactions, part.Transactions), less(w.Markers, part.Markers),
		less(w.Gaps, part.Gaps), less(w.GapOffsets, part.GapOffsets)}
}

// Link is the way to Kafka, and what the copy may do there. See meta.Return for the flags.
type Link struct {
	// RoundTrip is in seconds.
	RoundTrip float64
	// BytesPerSecond is the speed of one connection, or zero if it was not measured.
	BytesPerSecond float64
	// WriteTime is the seconds in which Kafka replicates a write, before it reads the connection's next request. It is zero if
	// it was not measured.
	WriteTime                  float64
	Markers, Direct, Pipelined bool
}

// What Kafka takes apart from the distance, rounded from `make bench B=return`. Times are in seconds.
const (
	requestTime           = 0.001
	coordinatorTime       = 0.02
	bytesPerSecond        = 50 << 20
	markersPerSecond      = 10_000
	emptyRecordsPerSecond = 1_500_000
	// cleaningTime is how long Kafka takes to begin removing filler records, with its default log.cleaner.backoff.ms.
	cleaningTime    = 15.0
	setupRoundTrips = 150
)

// write is what one of many requests in flight takes.
func (l Link) write() float64 { return requestTime + l.WriteTime }

func (l Link) request() float64 { return l.RoundTrip + l.write() }

// transaction is the time to begin and end a transaction.
func (l Link) transaction() float64 {
	if l.Direct {
		return l.request()
	}
	return 5*l.request() + coordinatorTime
}

// Transfer returns the seconds to write bytes in full batches, and to read them back.
func (l Link) Transfer(bytes int64) float64 {
	if l.BytesPerSecond <= 0 {
		return float64(bytes) / bytesPerSecond
	}
	return float64(bytes)/bytesPerSecond + float64(bytes)/l.BytesPerSecond
}

// Copy returns the seconds to do work with equal offsets and filler markers.
func (l Link) Copy(w Work) float64 {
	batches := l.Transfer(w.Bytes) + float64(w.Batches)*l.write() + float64(w.Waits)*l.request()
	marker := l.transaction() + l.request()
	if l.Pipelined {
		marker = l.write()
	}
	gaps := float64(w.GapOffsets) * l.transaction()
	if l.Markers {
		requests := float64(w.Gaps + w.GapOffsets/FillersPerRequest)
		gaps = requests*2*l.request() + float64(w.GapOffsets)/markersPerSecond
	}
	return batches + float64(w.Transactions)*l.transaction() + float64(w.Markers)*marker + gaps
}

// CopySparse returns the seconds to copy a log with filler records, and to have them removed.
func (l Link) CopySparse(f Forecast) float64 {
	const bytesPerTransaction = 1 << 19
	w := f.Work.Without(f.Dense)
	transactions := float64(1+w.Bytes/bytesPerTransaction) * (l.transaction() + 2*l.request())
	records := l.Transfer(w.Bytes) + float64(w.Batches)*l.write()
	return records + transactions + l.Pad(w.GapOffsets+w.Markers) + cleaningTime + l.Copy(f.Dense)
}

// Delivery returns the seconds in which the standby searches a partition's newer bytes before it appends a tail.
// It has to decode every record of a compacted topic, and mostly skips batches by their headers otherwise.
func Delivery(bytes int64, isCompacted bool) float64 {
	const skippedPerSecond, decodedPerSecond = 200 << 20, 50 << 20
	if isCompacted {
		return float64(bytes) / decodedPerSecond
	}
	return float64(bytes) / skippedPerSecond
}

// Setup returns the seconds of an operation's phases around the copy.
func (l Link) Setup() float64 { return setupRoundTrips * l.request() }

// Pad returns the seconds to write empty records, each of which takes about a byte.
func (l Link) Pad(offsets int64) float64 {
	return float64(offsets)/emptyRecordsPerSecond + l.Transfer(offsets)
}

// Load is what one partition asks of a copy.
type Load struct {
	// Backlog is the seconds to copy what it has, and Growth the seconds that each second of writes adds.
	Backlog, Growth float64
}

// Seconds returns how long brokers take to catch up with the loads. They never do if finishes is false;
// the time is then that of the backlog alone.
func Seconds(loads []Load, brokers int) (seconds float64, finishes bool) {
	var shared Load
	lanes := float64(Lanes * max(1, brokers))
	for _, load := range loads {
		shared.Backlog += load.Backlog / lanes
		shared.Growth += load.Growth / lanes
	}
	var backlog float64
	finishes = true
	for _, load := range append([]Load{shared}, loads...) {
		backlog = max(backlog, load.Backlog)
		if load.Growth >= 1 {
			finishes = false
		} else {
			seconds = max(seconds, load.Backlog/(1-load.Growth))
		}
	}
	if !finishes {
		seconds = backlog
	}
	return seconds, finishes
}
