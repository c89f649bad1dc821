package returnspeed

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

const (
	roundTrip      = 0.08
	defaultBuffers = 1.2 * (1 << 20)
	tunedBuffers   = 20 << 20
)

func perSecond(topic string, partitions int32, w writeback.Work) (writes []Writes) {
	for n := range partitions {
		writes = append(writes, Writes{TopicPartition: types.TopicPartition{Topic: topic, Partition: n}, Work: w, Seconds: 1})
	}
	return writes
}

func TestOnlyRemediesThatHelpAreNamed(t *testing.T) {
	bulk := perSecond("bulk", 2, writeback.Work{Bytes: 1_600_000})
	for name, c := range map[string]struct {
		writes       []Writes
		speed        float64
		id, has, not string
	}{
		"default buffers": {bulk, defaultBuffers, "return-bytes", "socket.receive.buffer.bytes", "--renumber"},
		"tuned buffers":   {bulk, tunedBuffers, "", "bulk-0 take 11%", "could not"},
		"a slow link":     {perSecond("bulk", 1, writeback.Work{Bytes: 30 << 20}), tunedBuffers, "return-bytes", "faster link", "socket"},
		"transactions": {perSecond("out", 3, writeback.Work{Bytes: 3000, Transactions: 15, Waits: 15}), 0,
			"return-transactions", "--renumber", "socket"},
		"many partitions": {perSecond("many", 40, writeback.Work{Bytes: 600_000}), defaultBuffers,
			"return-total", "add nodes", "--renumber"},
		"idle": {nil, 0, "", "no writes", "could not"},
	} {
		notes := Notes([]Report{Compare(c.writes, writeback.Link{RoundTrip: roundTrip, BytesPerSecond: c.speed}), {}}, 2)
		n := notes[0]
		text := n.Detail + " " + n.Fix
		isWarning := n.Level == verdict.Warn
		if len(notes) != 1 || n.ID != c.id || isWarning != (c.id != "") || !strings.Contains(text, c.has) || strings.Contains(text, c.not) {
			t.Errorf("%s: %+v", name, notes)
		}
	}
}

func TestASlowReplicationAtKafkaLetsMergedTransactionsOutrunTheCopy(t *testing.T) {
	merged := perSecond("out", 1, writeback.Work{Bytes: 3000, Batches: 20, Markers: 20})
	for writeTime, want := range map[float64]bool{0.002: false, 0.039: true} {
		if r := Compare(merged, writeback.Link{RoundTrip: roundTrip, WriteTime: writeTime}); r.IsOutrun() != want {
			t.Errorf("if a write takes %v s: %+v", writeTime, r)
		}
	}
}

func TestWhatIsUnknownIsNotClaimed(t *testing.T) {
	if n := Notes([]Report{{}}, 3)[0]; !strings.Contains(n.Detail, "not been compared") {
		t.Errorf("with one report of three: %+v", n)
	}
	if n := Notes([]Report{{Failure: "timeout"}}, 1)[0]; n.Level != verdict.Warn {
		t.Errorf("after a failed measurement: %+v", n)
	}
}

func TestTheLinkIsMeasuredOnlyIfItMatters(t *testing.T) {
	got := []int{
		Connections(nil, roundTrip),
		Connections(perSecond("quiet", 10, writeback.Work{Bytes: 1000}), roundTrip),
		Connections(perSecond("bulk", 2, writeback.Work{Bytes: 1 << 20}), roundTrip),
		Connections(perSecond("many", 100, writeback.Work{Bytes: 1 << 20}), roundTrip),
	}
	if want := []int{0, 0, 2, writeback.Lanes}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
