package source

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// TestOmittedPartitionKeepsItsLastOffsets checks what an incremental response means by leaving a partition out.
func TestOmittedPartitionKeepsItsLastOffsets(t *testing.T) {
	var next kmsg.FetchResponse
	s := NewSessionOver(func(context.Context, []byte) ([]byte, error) {
		next.Version, next.SessionID = 12, 1
		return next.AppendTo(make([]byte, 5)), nil // correlation id, no tags
	}, 1, SessionOptions{})
	asked := FetchPartition{TopicPartition: types.TopicPartition{Topic: "t"}}
	fetch := func(resp kmsg.FetchResponse) *FetchAnswer {
		next = resp
		a, err := s.Fetch(t.Context(), FetchLimits{})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	report := func(end, divergesAt int64) {
		p := kmsg.NewFetchResponseTopicPartition()
		p.LogStartOffset, p.HighWatermark, p.DivergingEpoch.EndOffset = 3, end, divergesAt
		s.Set(asked)
		fetch(kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{p}}}})
	}
	expect := func(after string, end types.Offset) {
		if p := fetch(kmsg.FetchResponse{}).Partitions; len(p) != 1 || p[0].LogStart != 3 || p[0].HighWatermark != end {
			t.Errorf("after %s: %+v, want offsets 3 to %d", after, p, end)
		}
	}
	report(20, -1)
	s.Remove(asked.TopicPartition)
	s.Set(asked)
	expect("rejoining", 20)

	report(10, 10)
	s.Set(asked)
	expect("a divergence", 10)

	s.Set(asked)
	if a := fetch(kmsg.FetchResponse{ThrottleMillis: 1}); !a.Withheld || len(a.Partitions) > 0 {
		t.Errorf("throttled: %+v", a)
	}
	expect("a throttle", 10)
}

func TestGrantCommandQuotesNames(t *testing.T) {
	cfg := Config{Bootstrap: []string{"a:1"}, SASL: &SASLConfig{Username: "o'x $y"}}
	const want = `kafka-acls.sh --bootstrap-server a:1 --command-config admin.properties --add --allow-principal 'User:o'\''x $y' --operation Read --topic '*'`
	if got := cfg.GrantCommand("Read", TopicResource("*")); got != want {
		t.Errorf("got %s", got)
	}
}
