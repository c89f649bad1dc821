package planning

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

func TestATruncationIsOfferedIfItHalvesTheTime(t *testing.T) {
	part := tasks.Part{TopicPartition: types.TopicPartition{Topic: "orders"}}
	parts := []timed{{Part: part, planned: writeback.Load{Backlog: 3600}}}
	for failoverPoint, want := range map[types.Offset]string{
		990: "takes about 1h0m10s, and the standby then copies 100.0 GiB again. After a truncation of Kafka's files, " +
			"the return would take about 48s",
		400: "",
	} {
		p := &planner{rec: &meta.MirrorRecord{Name: "standby"}, image: new(meta.Image), duration: duration{ms: 3610_000}}
		p.surveys = map[string][]writeback.Survey{
			"orders": {{End: 1000, Tail: failoverPoint, TailBytes: 100 << 20, LogBytes: 100 << 30}},
		}
		notes := p.truncationOffer(writeback.Link{}, parts, map[string]bool{"orders": true})
		if (len(notes) == 0) != (want == "") || want != "" && !strings.Contains(notes[0].Text, want) {
			t.Errorf("after a failover at offset %d: %+v, want %q", failoverPoint, notes, want)
		}
	}
}
