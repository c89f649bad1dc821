//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// TestReleasedDataOfARestore upgrades a standby that has a history, and a restore that has halted
// after it deleted the source's topic.
func TestReleasedDataOfARestore(t *testing.T) {
	released, current := os.Getenv("TIDEMARK_OLD_BIN"), os.Getenv("TIDEMARK_BIN")
	for _, finalize := range []bool{false, true} {
		t.Run(fmt.Sprint("finalized=", finalize), func(t *testing.T) {
			t.Parallel()
			n := startNode(t, released)
			if _, err := n.try("mirror history --help"); err != nil {
				t.Skip("this release has no history")
			}
			isMigrated, canUndo := n.needsMigration(), n.level() >= withUndo
			if isMigrated && finalize {
				t.Skip("the migration finalizes the level")
			}
			via := relay.Start(t)
			source := &node{t: t, Process: harness.NewProcess(t, 1, nil, "advertised.listeners=PLAINTEXT://"+via.Addr(), "offsets.topic.num.partitions=2")}
			via.Point(source.Addr)
			source.start(released)
			source.run("topic create mirrored")
			source.produce(source.Client(), "mirrored", mirroredRecords)
			n.run("mirror create dr --source", via.Addr())
			at := n.momentWith(mirroredRecords)
			want := source.values("mirrored")
			source.produce(source.Client(), "mirrored", vaultedRecords)

			writeBeforeNextProduce(via, source)
			replace := "mirror restore dr --yes --to-source --replace mirrored --at " + at
			if _, err := n.try(replace); err == nil || !strings.Contains(n.run("mirror restore dr --to-source --status -o json"), "RETURN_INTERFERENCE") {
				t.Fatalf("the restore has not halted: %v", err)
			}
			n.Kill()
			n.start(current)
			if finalize {
				n.run("cluster upgrade")
			}
			if isMigrated {
				if err := n.abortMigrated("mirror restore dr --to-source", replace); (err == nil) != canUndo {
					t.Errorf("an abort must fail exactly if it cannot put the topic back: %v", err)
				}
			}

			n.run(replace)
			n.run("mirror restore dr --yes --topic mirrored --prefix old. --at", at)
			for name, got := range map[string][]string{"the source": source.values("mirrored"), "the copy": n.values("old.mirrored")} {
				if !slices.Equal(got, want) {
					t.Errorf("%s has %q, want %q", name, got, want)
				}
			}
			entries, err := n.vault()
			must.NoError(t, err)
			for _, value := range []string{"stray", fmt.Sprint(source.Addr, "/", vaultedRecords-1)} {
				if !strings.Contains(fmt.Sprint(entries), value) {
					t.Errorf("the record %q is not in the vault", value)
				}
			}
		})
	}
}

// writeBeforeNextProduce has another client's record arrive first. It ignores a rehearsal on a scratch topic.
func writeBeforeNextProduce(via *relay.Relay, source *node) {
	var written, rehearsing atomic.Bool
	stray := source.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	via.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key == kmsg.CreateTopics {
			req, err := decode()
			rehearsing.Store(err == nil && req.(*kmsg.CreateTopicsRequest).Topics[0].Topic != "mirrored")
		}
		if key != kmsg.Produce || rehearsing.Load() || written.Swap(true) {
			return relay.Treatment{}
		}
		if err := stray.ProduceSync(source.t.Context(), &kgo.Record{Topic: "mirrored", Value: []byte("stray")}).FirstErr(); err != nil {
			source.t.Error(err)
		}
		return relay.Treatment{}
	})
}

// momentWith returns a time at which the history has all records of the mirrored topic.
func (n *node) momentWith(records int) (at string) {
	n.run("mirror wait dr --timeout 1m")
	await.NoError(n.t, harness.Patience, "the standby has the records", func() error { return n.hasRecords("mirrored", records) })
	since := time.Now().UnixMilli()
	await.NoError(n.t, harness.Patience, "the history's precision has passed", func() error {
		var h struct{ To, PrecisionMs int64 }
		must.NoError(n.t, json.Unmarshal([]byte(n.run("mirror history dr -o json")), &h))
		if h.To-h.PrecisionMs <= since {
			return fmt.Errorf("%+v", h)
		}
		at = time.UnixMilli(h.To).UTC().Format(time.RFC3339Nano)
		return nil
	})
	return at
}

// values returns a topic's records without the epochs and producer ids, which a restore replaces.
func (n *node) values(topic string) (values []string) {
	records, err := n.records(topic)
	must.NoError(n.t, err)
	for _, record := range records {
		offset, _, _ := strings.Cut(record, " epoch ")
		_, rest, _ := strings.Cut(record, " time ")
		values = append(values, offset+" "+rest)
	}
	return values
}
