package e2e

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/cli"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// longControlText is long enough for every buffer to end inside one of its characters.
var longControlText = strings.Repeat("\u009b\u202e\x7fé!", 30_000)

// wantTextExported checks an export of one record whose value is longControlText.
func wantTextExported(t *testing.T, op *operator, args ...string) {
	t.Helper()
	out, _ := op.run(append([]string{"vault", "export"}, args...)...)
	var record struct{ Value string }
	must.NoError(t, json.Unmarshal([]byte(out), &record))
	if strings.ContainsAny(out, "\u009b\u202e\x7f") || record.Value != longControlText {
		t.Errorf("the export of %s has control characters, or another value: %.200q", args, out)
	}
}

func TestARecordOfAReturnCannotDriveTheTerminal(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t), startStandby(t)
	src.CreateTopic(t, "orders", 1, nil)
	writePairs(t, src, "orders", "a=mirrored")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, "orders", 0, 1)
	op.run("mirror", "failover", "m", "--yes")
	writePairs(t, src, "orders", "b="+longControlText)
	op.run("mirror", "return", "m", "--yes", "--rebuild", "orders", "--no-deliver")
	id := (&outage{op: op}).review().Entries[0].Entry
	wantTextExported(t, op, "--return", "m")
	wantTextExported(t, op, id)

	segments := []string{"vault", "export", id, "--format", "segments"}
	if out, _ := op.run(segments...); len(out) == 0 || strings.Contains(out, `\u0000`) {
		t.Errorf("a pipe does not get the raw batches: %.200q", out)
	}
	var shown strings.Builder
	terminal := cli.Streams{Out: &shown, Err: io.Discard, OutTerminal: true}
	if code := cli.Main(harness.WithAddresses(segments, op.args...), terminal); code != 2 || shown.Len() > 0 {
		t.Errorf("exit code %d, and a terminal gets %d bytes", code, shown.Len())
	}
}

func TestARecordOfARestoreCannotDriveTheTerminal(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t), startStandby(t)
	src.CreateTopic(t, "orders", 1, nil)
	writePairs(t, src, "orders", "a=good")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, standby)
	awaitEnd(t, standby, "orders", 0, 1)
	at := moment(t, op)
	awaitEnd(t, standby, "orders", 0, int64(writePairs(t, src, "orders", "b="+longControlText)))
	op.run("mirror", "restore", "m", "--to-source", "--yes", "--at", at, "--replace", "orders")
	wantTextExported(t, op, "--restore", "m")
}
