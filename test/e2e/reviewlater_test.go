package e2e

import (
	"strings"
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
)

func TestThePurgeOfAReturnSparesWhatGroupsSkippedInAnEarlierOne(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t), startStandby(t)
	src.CreateTopic(t, "orders", 1, nil)
	writePairs(t, src, "orders", "a=mirrored")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, "orders", 0, 1)
	op.run("mirror", "failover", "m", "--yes")
	writePairs(t, src, "orders", "b=skipped")
	commit(t, standby.Admin(t), "app", "orders", int64(writePairs(t, standby, "orders", "c=new")))
	wantWaiting := func(step string) {
		out, said := op.run("mirror", "return", "m", "--status")
		if text := out + said; strings.Count(text, "not delivered") != 1 {
			t.Errorf("after %s, the status must name the skipped record once:\n%s", step, text)
		}
	}

	op.run("mirror", "return", "m", "--yes", "--append", "orders", "--no-deliver")
	op.run("mirror", "wait", "m")
	op.run("mirror", "failover", "m", "--yes")
	wantWaiting("another failover")
	op.run("mirror", "return", "m", "--yes", "--copy-only")
	op.run("mirror", "return", "m", "--abort", "--yes")
	wantWaiting("an aborted return")
	op.run("mirror", "return", "m", "--yes")
	op.run("mirror", "wait", "m")
	wantWaiting("another return")
	op.args = append(op.args[:2], "--bootstrap", src.Addr)
	op.run("vault", "replay", "--return", "m", "--yes")
	if got := strings.Join(readPairs(t, src, "orders", 0), " "); got != "a=mirrored b=skipped c=new b=skipped" {
		t.Errorf("after the replay, Kafka has %s", got)
	}
}

func TestAReturnInProgressCountsAnEarlierOnesRecordsAsTheReviewDoes(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t), startStandby(t)
	src.CreateTopic(t, "orders", 1, nil)
	writePairs(t, src, "orders", "a=0")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, "orders", 0, 1)
	op.run("mirror", "failover", "m", "--yes")
	writePairs(t, src, "orders", "a=tail b=tail c=tail")
	writePairs(t, standby, "orders", "a=new")
	op.run("mirror", "return", "m", "--yes", "--rebuild", "orders")
	op.run("mirror", "wait", "m")
	op.run("mirror", "failover", "m", "--yes")
	out, said := op.run("mirror", "return", "m", "--yes", "--copy-only")
	requireText(t, strings.Join(strings.Fields(out+said), " "), "WAITING WHY orders 2 1 their keys have changed")
}
