package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// replayCallers replay a topic's tail to the standby.
var replayCallers = map[string]func(o *outage, topic, id string){
	"command": func(o *outage, _, id string) {
		o.op.args = append(o.op.args[:2], "--bootstrap", o.standby.Addr)
		o.op.run("vault", "replay", id, "--yes")
	},
	"route": func(o *outage, topic, id string) {
		body := fmt.Sprintf(`{"node":%d,"topic":%q,"partition":0}`, o.standby.NodeID(), topic)
		response, err := http.Post(o.op.args[1]+"/api/v1/vault/"+id+"/replay", "application/json", strings.NewReader(body))
		must.NoError(o.t, err)
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			o.t.Fatal(response.Status)
		}
	},
}

// mixedTail fails over, and leaves Kafka a tail of the topic out that has exactly-once output and other records.
func (o *outage) mixedTail() {
	t := o.t
	o.src.CreateTopic(t, "out", 1, nil)
	commit(t, o.src.Admin(t), "listener", "t", 1)
	awaitEnd(t, o.standby, "out", 0, int64(writePairs(t, o.src, "out", "a=0")))
	awaitSyncNote(t, o.standby, "transactions", "covers consumer offsets")
	awaitConfirmed(t, o.standby, o.op)
	o.op.run("mirror", "failover", "m", "--consistent", "--yes")
	commit(t, o.standby.Admin(t), "listener", "t", 1)
	o.listenerWithOwnSends()
	readPairs(t, o.src, "out", 0) // waits for the last marker
}

// expire deletes a topic's records below an offset at Kafka, and waits until the standby has followed.
func (o *outage) expire(topic string, below int64) {
	o.op.run("mirror", "wait", "m")
	_, err := o.src.Admin(o.t).DeleteRecords(harness.Context(o.t), kadm.Offsets{topic: {0: {Topic: topic, At: below}}})
	must.NoError(o.t, err)
	harness.Eventually(o.t, "the standby has deleted them too", func() bool {
		starts, err := o.standby.Admin(o.t).ListStartOffsets(harness.Context(o.t), topic)
		return err == nil && starts[topic][0].Offset == below
	})
}

func TestTheCommandAndTheRouteDecideAReplayAlike(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		incident func(*outage)
		topic    string
		// end is where the topic ends after the replay.
		end int64
	}{
		"delivered and deleted since": {topic: "t", end: 2, incident: func(o *outage) {
			o.failOver()
			writePairs(o.t, o.src, "t", "b=tail")
			o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t")
			o.expire("t", 2)
		}},
		"with exactly-once output": {topic: "out", end: 3, incident: func(o *outage) {
			o.mixedTail()
			o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t,out", "--no-deliver")
		}},
		"delivered without its output and deleted since": {topic: "out", end: 3, incident: func(o *outage) {
			o.mixedTail()
			o.returnAsRecommended()
			o.expire("out", 3)
		}},
		"retried before an aborted return": {topic: "t", end: 4, incident: func(o *outage) {
			o.failOver()
			writePairs(o.t, o.src, "t", "b=tail c=tail")
			at := time.Now()
			for _, b := range []*harness.Broker{o.src, o.standby} {
				r := &kgo.Record{Topic: "t", Key: []byte("r"), Value: []byte("1"), Timestamp: at}
				must.NoError(o.t, b.Client(o.t).ProduceSync(harness.Context(o.t), r).FirstErr())
			}
			o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t", "--no-deliver", "--copy-only")
			o.op.run("mirror", "return", "m", "--yes", "--abort")
			o.op.run("mirror", "return", "m", "--yes", "--no-deliver")
		}},
	} {
		for caller, replay := range replayCallers {
			t.Run(name+"/"+caller, func(t *testing.T) {
				t.Parallel()
				o := newOutage(t, nil, "a=0")
				c.incident(o)
				o.op.run("mirror", "wait", "m")
				o.failOver()
				id, _ := entryOf(t, o.op, c.topic, "SOURCE_TAIL")
				replay(o, c.topic, id)
				replay(o, c.topic, id)
				ends, err := o.standby.Admin(t).ListEndOffsets(harness.Context(t), c.topic)
				if got := ends[c.topic][0].Offset; err != nil || got != c.end {
					t.Errorf("the topic ends at %d, want %d (%v)", got, c.end, err)
				}
			})
		}
	}
}
