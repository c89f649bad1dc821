package metasync

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/broker/ids"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// TestATopicThatIsFailedOverGrowsNoMore: a topic is failed over while its growth is on the
// way. The new partition followed the source in a topic that clients write to.
func TestATopicThatIsFailedOverGrowsNoMore(t *testing.T) {
	for _, races := range []bool{false, true} {
		n := mirrortest.NewNode(t, 2)
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
		r := newTestSyncer(t, host.Options{Node: n, IDs: ids.System}, "m", nil)
		n.Refuse = func(meta.Plan) error {
			n.Refuse = nil
			if !races {
				return nil
			}
			rec, _ := n.Image().Partition(mirrortest.TopicID, 1)
			next := rec.Clone()
			next.Writable, next.LeaderEpoch, next.Timelines, next.Mirror.State = true, 1, timeline.FreshRoot("x"), meta.MirrorStopped
			_, err := n.Apply(meta.Plan{Why: "promote", Then: []meta.Op{meta.Put(meta.KeysOf(mirrortest.ClusterID).Partition(mirrortest.TopicID, 1), next.Encode())}})
			return err
		}
		here, _ := n.Image().Topic(mirrortest.TopicID)
		if err := r.addPartitions(t.Context(), here, &source.Topic{Name: "t", Partitions: make([]source.Partition, 3)}); err != nil {
			t.Fatal(err)
		}
		if now, _ := n.Image().Topic(mirrortest.TopicID); (now.Record.Partitions == 3) == races {
			t.Errorf("failed over %t: it has %d partitions", races, now.Record.Partitions)
		}
	}
}

// TestASourceThatStaysAway is told of at once, then ever more rarely, with how long it has been
// away; a status says that too, and a log that it is back.
func TestASourceThatStaysAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text bytes.Buffer
		r := newTestSyncer(t, host.Options{Node: mirrortest.NewNode(t, 1), Logger: slog.New(slog.NewTextHandler(&text, nil))}, "m", nil)
		for i := range 24 * 60 * 6 { // a day, every ten seconds
			// Brokers are asked in turns: the texts differ.
			r.sourceFailed(&source.Error{Kind: source.ErrUnreachable, Broker: fmt.Sprint("h:", i%3), Sentence: "can't be reached"})
			time.Sleep(10 * time.Second) // the bubble's clock
		}
		lines := strings.Split(strings.TrimSpace(text.String()), "\n")
		if len(lines) < 27 || len(lines) > 35 { // three texts, 1+2+4+…+32 minutes, and then hours
			t.Errorf("a day is told in %d lines:\n%s", len(lines), text.String())
		}
		if last := lines[len(lines)-1]; !strings.Contains(last, "for=23h") || !strings.Contains(last, "mirror alter m --source") || !strings.Contains(last, "level=WARN") {
			t.Errorf("the last line: %s", last)
		}
		if lasting, err := r.link.Health.Lasting(host.SyncMetadata); lasting != 24*time.Hour || err == nil {
			t.Errorf("failing for %v: %v", lasting, err)
		}
		text.Reset()
		r.refreshed(&source.Metadata{})
		if !strings.Contains(text.String(), "reconnected to the source") || !strings.Contains(text.String(), "after=24h0m0s") {
			t.Errorf("it comes back: %s", text.String())
		}
		if lasting, err := r.link.Health.Lasting(host.SyncMetadata); lasting != 0 || err != nil {
			t.Errorf("still failing for %v: %v", lasting, err)
		}
		text.Reset()
		r.sourceFailed(mirrortest.ErrGone)
		if !strings.Contains(text.String(), "cannot connect to the source") || strings.Contains(text.String(), "for=") {
			t.Errorf("the next trouble: %s", text.String())
		}
	})
}

// TestACutIsOfTheTopicThatWas: of a topic that is deleted here and made again with its
// source's id, a cut of before says nothing.
func TestACutIsOfTheTopicThatWas(t *testing.T) {
	m := newTestSyncer(t, mirrortest.WithCut(t, 1, meta.WantRunning, mirrortest.CutAt(3)), "m", nil)
	if err := m.endCutOf(t.Context(), types.TopicID{9}); err != nil {
		t.Fatal(err)
	}
	if e, _ := m.link.Node.Image().Mirror("m"); e.Record.Cut == nil {
		t.Error("another topic's end ended it")
	}
	if err := m.endCutOf(t.Context(), mirrortest.TopicID); err != nil {
		t.Fatal(err)
	}
	if e, _ := m.link.Node.Image().Mirror("m"); e.Record.Cut != nil {
		t.Errorf("made again, its cut is %+v", e.Record.Cut)
	}
}
