package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// tailFile returns a file of the entry with the tail of t-0, which begins at offset 1.
func tailFile(t *testing.T, dir, pattern string) (name string) {
	must.NoError(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		inEntry, _ := filepath.Match("1-2-*", filepath.Base(filepath.Dir(path)))
		if matches, _ := filepath.Match(pattern, filepath.Base(path)); matches && inEntry {
			name = path
		}
		return nil
	}))
	return name
}

func TestADamagedEntryIsNotTakenForNothingToRecover(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.rebuild()
	must.NoError(t, os.Truncate(tailFile(t, o.standby.Dir, "manifest.json"), 10))
	op := operate(t, o.standby.Restart(t))
	op.args = append(op.args[:2], "--bootstrap", o.src.Addr)
	if said := op.fails("vault", "replay", "--return", "m", "--yes"); !strings.Contains(said, "is damaged") {
		t.Error(said)
	}
}

func TestAReplayUsesAnotherCopyOfADamagedEntry(t *testing.T) {
	t.Parallel()
	src := sourceAsKafka(t)
	src.CreateTopic(t, "t", 1, nil)
	writePairs(t, src, "t", "a=0")
	program := harness.Program{Name: "test", Levels: meta.SupportedFeatures()[meta.FeatureMetadata]}
	var nodes []*harness.Process
	var first *harness.Process
	for i := range 3 {
		nodes = append(nodes, harness.NewProcess(t, i+1, first, "mirror.metadata.refresh.ms=100", "mirror.replication.factor=3"))
		first = nodes[0]
		must.NoError(t, nodes[i].Start(program))
	}
	run := func(command string) string {
		code, out := first.Command(strings.Fields(command)...)
		if code != 0 {
			t.Fatalf("%s: exit %d\n%s", command, code, out)
		}
		return out
	}
	run("mirror create m --source " + src.Addr)
	run("mirror wait m")
	awaitISRSize(t, first, "t", 3)
	run("mirror failover m --yes")
	writePairs(t, src, "t", "b=tail")
	run("mirror return m --yes --rebuild t --no-deliver")
	var entries []struct {
		Cause string
		Node  int
	}
	must.NoError(t, json.Unmarshal([]byte(run("vault list -o json")), &entries))
	for _, e := range entries {
		if e.Cause == "SOURCE_TAIL" { // the oldest copy, which a replay takes first
			must.NoError(t, os.WriteFile(tailFile(t, nodes[e.Node-1].Dir, "*.log"), bytes.Repeat([]byte("?"), 80), 0o600))
			break
		}
	}
	run("vault replay --return m --yes --bootstrap " + src.Addr)
	wantLastValues(t, src, "t", "a=0 b=tail")
}

func TestARepeatedReplayWaitsForTheRecordsOfTheFirst(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	c.AwaitISR(t, "t", 1, 2)
	c.ProduceAll(t, "t", kgo.AllISRAcks(), "first")
	b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: 1})
	b.Append(types.Millis(time.Now().UnixMilli()), []byte("pay"), []byte("100"))
	raw, err := b.Build()
	must.NoError(t, err)
	r := replay.Request{
		Entry: vault.Entry{ID: "e", Topic: "t", From: 1, To: 2, Records: 1}, Bootstrap: []string{c.Nodes[1].Addr},
		Open: func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil },
	}
	c.Gates.Hold(2, 1)
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err := replay.Run(ctx, r)
		cancel()
		if err == nil {
			t.Fatal("a replay has succeeded while the follower is stalled")
		}
	}
	c.Gates.Release(2, 1)
	_, err = replay.Run(harness.Context(t), r)
	must.NoError(t, err)
	if got := strings.Join(readPairs(t, c.Nodes[1], "t", 1), " "); got != "pay=100" {
		t.Errorf("the topic has %s", got)
	}
}

func TestAnEntryThatNoNodeHasIsGivenUpWithForce(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.rebuild()
	entry := filepath.Dir(tailFile(t, o.standby.Dir, "manifest.json"))
	must.NoError(t, os.RemoveAll(entry))
	op, id := operate(t, o.standby.Restart(t)), filepath.Base(entry)
	if out, _ := op.run("mirror", "return", "m", "--status"); !strings.Contains(out, "No node has a readable copy") {
		t.Error(out)
	}
	op.args = append(op.args[:2], "--bootstrap", o.src.Addr)
	if said := op.fails("vault", "replay", "--return", "m", "--yes"); !strings.Contains(said, "the replay is incomplete") {
		t.Error(said)
	}
	op.fails("vault", "purge", id, "--yes")
	op.fails("vault", "purge", "mistyped", "--force", "--yes")
	op.run("vault", "purge", id, "--force", "--yes")
	if out, _ := op.run("mirror", "return", "m", "--status"); !strings.Contains(out, "No unmirrored record is left") {
		t.Error(out)
	}
}
