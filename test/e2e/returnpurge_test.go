package e2e

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// An at-least-once application has purged two repartition topics here, and Kafka has a tail in one of them.
func TestAPurgeByStreamsIsNoLossAndDropsNoTail(t *testing.T) {
	t.Parallel()
	const whole, withTail = "app-whole-repartition", "app-tail-repartition"
	src, standby := sourceAsKafka(t), startStandby(t)
	for _, topic := range []string{whole, withTail} {
		src.CreateTopic(t, topic, 1, map[string]string{"retention.ms": "-1"})
		writePairs(t, src, topic, "a=read b=read")
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, whole, 0, 2)
	awaitEnd(t, standby, withTail, 0, 2)
	op.run("mirror", "pause", "m")
	writePairs(t, src, withTail, "c=tail")
	op.run("mirror", "failover", "m", "--yes")
	for _, topic := range []string{whole, withTail} {
		end := int64(writePairs(t, standby, topic, "d=read e=read"))
		commit(t, standby.Admin(t), "app", topic, end)
		purged, err := standby.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{topic: {0: {Topic: topic, At: end}}})
		must.NoError(t, err, purged.Error())
	}

	out, said := op.run("mirror", "return", "m", "--yes", "--no-deliver", "--rebuild", withTail)
	if strings.Count(out+said, "LOSS") != 1 || !strings.Contains(out, "1 record waiting") {
		t.Errorf("the preview and the result must each report only the tail:\n%s%s", said, out)
	}
	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	op.run("vault", "replay", "--return", "m", "--any-order", "--yes") // the purge has hidden which keys have changed
	if got := strings.Join(readPairs(t, src, withTail, 4), " "); got != "c=tail" {
		t.Errorf("the replay has written %q", got)
	}
	out, said = op.run("mirror", "return", "m", "--status")
	if strings.Contains(out+said, "LOSS") || strings.Contains(out+said, "vault replay") {
		t.Errorf("the status asks for more:\n%s%s", out, said)
	}
}
