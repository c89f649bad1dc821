package mirror

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// TestLossOfATopicThatWasMadeAgain: what the source's new topic holds isn't here, before
// the failover and after it; "nothing is missing" was said of the old one.
func TestLossOfATopicThatWasMadeAgain(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	m := newTestMirrors(t, host.Options{Node: nowhere{n}})
	e, _ := n.Image().PartitionEntry(mirrortest.TopicID, 0)
	rec := e.Record.Clone()
	rec.Mirror.State, rec.Mirror.SourceEnd, rec.Mirror.SourceSeenAt, rec.Mirror.Copied = meta.MirrorFailed, 0, 50, true
	statusOf := func(rec meta.PartitionRecord) status.PartitionStatus {
		return m.partitionStatus("t", &meta.Partition{ID: e.ID, Record: &rec})
	}
	if l := statusOf(rec).Loss; l.MadeAgain {
		t.Errorf("of a topic that is the same: %+v", l)
	}
	rec.Mirror.Reason = "TOPIC_ID_MISMATCH: it was deleted and made again"
	if l := statusOf(rec).Loss; !l.MadeAgain || l.Known {
		t.Errorf("before the failover: %+v", l)
	}
	own := core.Own{Log: replica.Log{}}
	done, err := core.Promote(&rec, core.PromoteRequest{TimelineID: "x", Now: 60, Own: &own})
	if err != nil {
		t.Fatal(err)
	}
	if st := statusOf(done.Record); !st.Loss.MadeAgain || st.Loss.Known || st.Reason != "" || status.LossLine(types.TopicPartition{Topic: "t"}, 0, st.Loss) == "" {
		t.Errorf("after it: %+v, %q", st.Loss, st.Reason)
	}
	// What a later start was refused for says nothing of the promotion before.
	same := rec.Clone()
	same.Mirror.Reason = ""
	below, err := core.Promote(&same, core.PromoteRequest{TimelineID: "x", Now: 60, Own: &own})
	if err != nil {
		t.Fatal(err)
	}
	below.Record.Mirror.Reason = rec.Mirror.Reason
	if st := statusOf(below.Record); st.Loss.MadeAgain {
		t.Errorf("of an earlier promotion: %+v", st.Loss)
	}
}

// nowhere is a paper node that holds nothing.
type nowhere struct{ *mirrortest.Node }

func (nowhere) Partition(types.TopicID, int32) (host.Partition, bool) { return nil, false }

func (nowhere) Now() types.Millis { return 100 }

func TestStatusExplainsUnfinishedFailover(t *testing.T) {
	m := newTestMirrors(t, host.Options{Node: mirrortest.NewNode(t, 1)})
	r := addRun(t, m, "m", meta.WantStopped)
	r.link.Health.Failed(host.SyncFailover, errors.New("t-0: disk full"))
	st := status.Status{Partitions: []status.PartitionStatus{{Topic: "t"}}}
	if m.summarize(&st, r.link.Record()); st.State != status.StateStopping || st.Reason != "t-0: disk full" {
		t.Errorf("status: %+v", st)
	}
}

func TestStatusShowsSourceOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestMirrors(t, host.Options{Node: mirrortest.NewNode(t, 1)})
		r := addRun(t, m, "m", meta.WantRunning)
		r.link.Health.Failed(host.SyncMetadata, mirrortest.ErrGone)
		time.Sleep(24 * time.Hour) // the bubble's clock
		var during, after status.Status
		if m.summarize(&during, r.link.Record()); during.FailingMs != 24*60*60*1000 || !strings.Contains(during.WayOut, "`tidemark mirror alter m --source HOST:PORT`") {
			t.Errorf("during the outage: %+v", during)
		}
		r.link.Health.OK(host.SyncMetadata)
		if m.summarize(&after, r.link.Record()); after.FailingMs != 0 || after.WayOut != "" {
			t.Errorf("after the outage: %+v", after)
		}
	})
}

type oneTopicSource struct{ mirrortest.AwaySource }

func (oneTopicSource) Pin(string) {}

func (oneTopicSource) Metadata(context.Context, []string) (*source.Metadata, error) {
	return &source.Metadata{ClusterID: "src", Topics: []source.Topic{{Name: "t", ID: mirrortest.TopicID, Partitions: []source.Partition{{}}}}}, nil
}

func TestStatusNamesConflictingTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := mirrortest.NewNode(t, 1)
		n.Put(t, n.Image().Keys().Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
		m := newTestMirrors(t, host.Options{Node: n, Connect: func(*source.Config, string) host.Source { return oneTopicSource{} }})
		r := addRun(t, m, "back", meta.WantRunning)
		n.Put(t, n.Image().Keys().Mirror("back"), r.link.Record().Encode())
		r.metadata.StartDiscovery()
		synctest.Wait()
		if st, err := m.Status(t.Context(), "back"); err != nil || !strings.Contains(st.Reason, "mirror failback back") {
			t.Errorf("status: %+v, %v", st, err)
		}
	})
}

func TestPeersLearnWhyRollbackFails(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	n.SetSwitchover(t, meta.SwitchReturning)
	m := newTestMirrors(t, host.Options{Node: n})
	addRun(t, m, "m", meta.WantRunning).link.Health.Failed(host.SyncSwitch, mirrortest.ErrGone)
	if list := m.statusHere(peer.Request{Mirror: "m"}); len(list) == 0 || list[len(list)-1].Switchover == nil || list[len(list)-1].Switchover.Error == "" {
		t.Errorf("outcomes: %+v", list)
	}
}
