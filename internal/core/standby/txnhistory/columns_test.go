package txnhistory

import (
	"fmt"
	"testing"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

func TestDeletedTopicsLeaveTheSamples(t *testing.T) {
	var h History
	const step, lifetime = Margin / 10, 3
	topic := func(n int) types.TopicPartition { return types.TopicPartition{Topic: fmt.Sprint("t", n)} }
	for n := lifetime; n < 200; n++ {
		ends := map[types.TopicPartition]types.Offset{}
		for age := range lifetime {
			ends[topic(n-age)] = types.Offset(100*(n-age) + age)
		}
		at := types.Millis(n) * step
		h.Samples.Add(mirror.Ongoing{}, Round{Sent: at, Received: at, Ends: ends})
		h.Trim(ends)
		if w := h.Samples.of(topic(n - 1)); n > lifetime && (len(w) != 2 || w[0].end != types.Offset(100*(n-1)) || w[1].end != w[0].end+1) {
			t.Fatalf("round %d: observations %+v", n, w)
		}
	}
	if n := len(h.Samples.Columns); n > 20 {
		t.Errorf("%d partitions in the samples, of which %d exist", n, lifetime)
	}
}
