// Package returnspeed decides whether a return to Kafka could keep up with what the applications write there today.
package returnspeed

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

const (
	// fullLoad is the share of a copy's speed from which the applications outrun it. The estimate is not exact, and a
	// return at that load would already take nine times as long as the stay.
	fullLoad = 0.9
	// LeastWindow is what any connection carries in a round trip. Kafka's default socket buffers have 100 KiB.
	LeastWindow = 32 << 10
	// A connection that carries less than bufferedWindow in a round trip is probably limited by Kafka's socket buffers.
	bufferedWindow = 512 << 10
)

// Writes is what a copy would have to do for some seconds of a partition's writes.
type Writes struct {
	types.TopicPartition
	Work    writeback.Work
	Seconds float64
}

// Report is one node's result for the partitions that it leads.
type Report struct {
	// Busiest has the highest Load, which is the share of a copy's time that its new writes take.
	Busiest string  `json:"busiest,omitempty"`
	Load    float64 `json:"load,omitempty"`
	// BytesPerSecond is the speed of one connection to Kafka. It is 0 if any link would do, and none has been measured.
	BytesPerSecond int64 `json:"bytesPerSecond,omitempty"`
	HasSmallWindow bool  `json:"hasSmallWindow,omitempty"`
	// ByBytes are the partitions that get more bytes than that, and IsShared is set if all together do.
	ByBytes  []string `json:"byBytes,omitempty"`
	IsShared bool     `json:"isShared,omitempty"`
	// ByTransactions are the topics that a copy could follow only without their offsets.
	ByTransactions []string `json:"byTransactions,omitempty"`
	// Failure says why the speed could not be measured, although it matters.
	Failure string `json:"failure,omitempty"`
}

// IsOutrun reports whether a return could not catch up.
func (r Report) IsOutrun() bool { return r.IsShared || len(r.ByBytes)+len(r.ByTransactions) > 0 }

// Connections returns with how many connections at once the speed must be measured. It is 0 if the slowest link would do.
func Connections(writes []Writes, roundTrip float64) int {
	var all, most float64
	for _, w := range writes {
		rate := float64(w.Work.Bytes) / w.Seconds
		all, most = all+rate, max(most, rate)
	}
	if all*roundTrip <= LeastWindow {
		return 0
	}
	return min(writeback.Lanes, int(all/most))
}

// Compare assumes the fastest way in which a client can write transactions, which needs ClusterAction.
func Compare(writes []Writes, link writeback.Link) Report {
	link.Markers, link.Direct, link.Pipelined = true, true, true
	window := link.BytesPerSecond * link.RoundTrip
	r := Report{BytesPerSecond: int64(link.BytesPerSecond), HasSmallWindow: link.BytesPerSecond > 0 && window < bufferedWindow}
	var shared float64
	for _, w := range writes {
		load, bytesLoad := link.Copy(w.Work)/w.Seconds, link.Transfer(w.Work.Bytes)/w.Seconds
		shared += min(load, fullLoad) / writeback.Lanes
		if load > r.Load {
			r.Busiest, r.Load = w.String(), load
		}
		if bytesLoad >= fullLoad {
			r.ByBytes = append(r.ByBytes, w.String())
		} else if load >= fullLoad {
			r.ByTransactions = append(r.ByTransactions, w.Topic)
		}
	}
	r.IsShared = shared >= fullLoad && !r.IsOutrun()
	return r
}

// Notes sums up the nodes' reports. A node that has not measured yet has none.
func Notes(reports []Report, nodes int) (notes []verdict.Note) {
	var all Report
	for _, r := range reports {
		if r.Load > all.Load {
			all.Busiest, all.Load = r.Busiest, r.Load
		}
		if len(r.ByBytes) > 0 || r.IsShared {
			all.BytesPerSecond, all.HasSmallWindow = r.BytesPerSecond, r.HasSmallWindow
		}
		all.ByBytes, all.ByTransactions = append(all.ByBytes, r.ByBytes...), append(all.ByTransactions, r.ByTransactions...)
		all.IsShared, all.Failure = all.IsShared || r.IsShared, max(all.Failure, r.Failure)
	}
	warn := func(id, detail, fix string) {
		notes = append(notes, verdict.Note{Area: verdict.WayBack, Level: verdict.Warn, ID: id, Detail: detail, Fix: fix})
	}
	if len(all.ByBytes) > 0 {
		warn("return-bytes", fmt.Sprintf("a return could not catch up with %s, because it copies only %s/s of a partition",
			namesOf(all.ByBytes), phrase.Bytes(all.BytesPerSecond)), all.remedies("give the topics more partitions"))
	}
	if all.IsShared {
		warn("return-total", "a return could not catch up with the writes of all partitions together",
			all.remedies("add nodes, each of which copies "+phrase.Count(writeback.Lanes, "partition")+" at a time"))
	}
	if len(all.ByTransactions) > 0 {
		warn("return-transactions", "a return that keeps the offsets could not catch up with the transactions of "+
			namesOf(all.ByTransactions), "let the applications commit less often, or plan to return these topics with --renumber")
	}
	if all.Failure != "" {
		warn("return-speed", "the speed of a return could not be measured: "+phrase.Brief(all.Failure), "")
	}
	pass := verdict.Note{Area: verdict.WayBack, Level: verdict.Pass}
	switch {
	case len(notes) > 0:
		return notes
	case len(reports) < nodes:
		pass.Detail = "the writes have not been compared with the speed of a return yet"
	case all.Busiest == "":
		pass.Detail = "no writes were seen that a return would have to keep up with"
	default:
		pass.Detail = fmt.Sprintf("a return with ClusterAction would keep up: the writes to %s take %.0f%% of its speed",
			all.Busiest, max(1, 100*all.Load))
	}
	return []verdict.Note{pass}
}

func (r Report) remedies(last string) string {
	remedies := []string{"get a faster link to the source", last}
	if r.HasSmallWindow {
		remedies[0] = "set socket.receive.buffer.bytes and socket.send.buffer.bytes to -1 at the source, put a TCP relay at its site"
	}
	return strings.Join(remedies, ", or ")
}

func namesOf(names []string) string {
	return phrase.Names(slices.Compact(slices.Sorted(slices.Values(names))))
}

// GuestRemedy precedes the other remedies for a source that runs with KRaft.
const GuestRemedy = "plan to return with --broker-config, which lets Kafka 3.9 or later follow this cluster, or "

// WithGuest adds that remedy to the notes that have others.
func WithGuest(notes []verdict.Note) []verdict.Note {
	for i, n := range notes {
		if n.Fix != "" {
			notes[i].Fix = GuestRemedy + n.Fix
		}
	}
	return notes
}
