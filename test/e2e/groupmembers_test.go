package e2e

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/control"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// reader is a group member that keeps polling, and commits only when it is asked to.
type reader struct {
	*kgo.Client
	// next is the offset after the last record that it has read. from is the first one since it lost its partitions.
	next, from atomic.Int64
	isLost     atomic.Bool
}

func startReader(t *testing.T, b *harness.Broker, group, topic string, opts ...kgo.Opt) *reader {
	r := &reader{}
	r.from.Store(-1)
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(b.Addr), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(50 * time.Millisecond), kgo.FetchMaxWait(50 * time.Millisecond),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { r.isLost.Store(true) }),
	}, opts...)...)
	must.NoError(t, err)
	r.Client = client
	var polling sync.WaitGroup
	polling.Go(func() {
		for t.Context().Err() == nil {
			client.PollFetches(t.Context()).EachRecord(func(record *kgo.Record) {
				if r.isLost.Load() {
					r.from.CompareAndSwap(-1, record.Offset)
				}
				r.next.Store(record.Offset + 1)
			})
		}
	})
	t.Cleanup(func() {
		polling.Wait()
		client.Close()
	})
	return r
}

func (r *reader) awaitNext(t *testing.T, offset int64) {
	t.Helper()
	harness.Eventually(t, "the member has read the log", func() bool { return r.next.Load() == offset })
}

func (r *reader) requireRestartAt(t *testing.T, offset int64) {
	t.Helper()
	harness.Eventually(t, "the member has joined again", func() bool { return r.from.Load() >= 0 })
	if from := r.from.Load(); from != offset {
		t.Errorf("the member continues at %d, want %d", from, offset)
	}
}

func groupProtocols(t *testing.T, test func(*testing.T, ...kgo.Opt)) {
	for name, opts := range map[string][]kgo.Opt{
		"classic": nil, "consumer": {kgo.ServerSideBalancer(), kgo.Balancers(kgo.CooperativeStickyBalancer())},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, opts...)
		})
	}
}

func TestATransactionalGroupWithMembersGoesToTheConsistentPoint(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	laggingOutput(t, standby).Stop(t)
	early := startReader(t, standby, "copier", "in")
	awaitMembers(t, standby, "copier")
	requireOffsetsMatchOutput(t, standby)
	early.requireRestartAt(t, committed(t, standby.Admin(t), "copier", "in", 0))
}

func awaitMembers(t *testing.T, b *harness.Broker, group string) {
	t.Helper()
	harness.Eventually(t, group+" is stable", func() bool {
		listed, _ := b.Groups().List(harness.Context(t), []string{"Stable"}, nil)
		for _, l := range listed {
			if l.Group == group {
				return true
			}
		}
		return false
	})
}

func TestAGroupWithMembersIsSetBack(t *testing.T) {
	t.Parallel()
	groupProtocols(t, func(t *testing.T, opts ...kgo.Opt) {
		s := startSplitSource(t, 1)
		s.loseLinkThenSource(t, 0)
		early := startReader(t, s.standby.Nodes[1], "copier", "in", opts...)
		awaitMembers(t, s.standby.Nodes[1], "copier")
		terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes")
		s.requireOffsets(t, 20, 20)
		early.requireRestartAt(t, 20)
	})
}

// readAhead has a member on the standby commit ten records that its group has not processed at the source.
func (s *splitSource) readAhead(t *testing.T, group string) *reader {
	s.near.Produce(t, "in", 0, harness.Values("unprocessed", 10)...)
	r := startReader(t, s.standby.Nodes[1], group, "in")
	r.awaitNext(t, 30)
	must.NoError(t, r.CommitUncommittedOffsets(harness.Context(t)))
	return r
}

func TestWhatAGroupCommitsOnTheStandbyDoesNotCount(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	early, own := s.readAhead(t, "copier"), startReader(t, s.standby.Nodes[1], "dashboard", "in")
	own.awaitNext(t, 30)
	must.NoError(t, own.CommitUncommittedOffsets(harness.Context(t)))
	s.source.Stop(t)
	commit(t, s.standby.Nodes[1].Admin(t), "counter", "in", 25) // its member has crashed since
	terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes")
	s.requireOffsets(t, 20, 20)
	early.requireRestartAt(t, 20)

	s.standby.Nodes[1].Produce(t, "in", 0, "later")
	own.awaitNext(t, 31)
	must.NoError(t, own.CommitUncommittedOffsets(harness.Context(t)))
	if own.from.Load() >= 0 {
		t.Error("a group that the source does not have was disturbed")
	}
}

func TestAGroupThatHasMovedLongAgoNeedsAChoice(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	s.readAhead(t, "copier")
	s.ahead.Add(int64(2 * restorepoint.MaxRewind))
	s.awaitCaughtUp(t, 20)
	s.source.Stop(t)
	run := terminal(t, s.standby.Nodes[1])
	requireText(t, run(1, "", "mirror", "failover", "m", "--yes"), "committed on this cluster", "reread up to 10 records")
	run(3, "", "mirror", "failover", "m", "--yes", "--groups-ahead", "skip")
	s.requireOffsets(t, 20, 30)
}

func TestIdleMembersDoNotHoldTheirGroupBack(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	startReader(t, s.standby.Nodes[1], "copier", "in")
	awaitMembers(t, s.standby.Nodes[1], "copier")
	s.near.Produce(t, "in", 0, harness.Values("v", 30)...)
	commit(t, s.near.Admin(t), "copier", "in", 40)
	harness.Eventually(t, "the mirror has read the offset", func() bool {
		return groupOf(t, s.standby.Nodes[1], "copier", "in").Source == 40
	})
	s.awaitCaughtUp(t, 20)
	s.source.Stop(t)
	terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes")
	s.requireOffsets(t, 20, 40)
}

func TestAReaderBeyondTheConsistentPointGoesBack(t *testing.T) {
	t.Parallel()
	source, standby := newTxnSource(t, 3), startStandby(t, fewOffsets)
	source.halfMirrored(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: quickSamples})
	awaitPlannedCuts(t, standby, 5, 5, 5)
	own := startReader(t, standby, "dashboard", "tx")
	harness.Eventually(t, "the reader has committed beyond the point", func() bool {
		return own.CommitUncommittedOffsets(harness.Context(t)) == nil && committed(t, standby.Admin(t), "dashboard", "tx", 0) > 5
	})
	beyond := committed(t, standby.Admin(t), "dashboard", "tx", 0)
	member, generation := own.GroupMetadata()
	terminal(t, standby)(0, "", "mirror", "failover", "m", "--yes")
	late := standby.Groups().Commit(harness.Context(t), group.Commit{
		Group: "dashboard", MemberID: member, Generation: generation,
		Offsets: []group.CommitOffset{{Topic: "tx", Offset: types.Offset(beyond), LeaderEpoch: types.NoLeaderEpoch, Retention: -1}},
	})
	if late.Code != errcode.UnknownMemberID {
		t.Errorf("the late commit of a truncated offset got %+v", late)
	}
	if at := committed(t, standby.Admin(t), "dashboard", "tx", 0); at > 5 {
		t.Errorf("the group is at %d", at)
	}
}

func TestALateCommitOfATruncatedOffsetGoesToThePoint(t *testing.T) {
	t.Parallel()
	source, standby := newTxnSource(t, 3), startStandby(t, fewOffsets)
	source.halfMirrored(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: quickSamples})
	awaitPlannedCuts(t, standby, 5, 5, 5)
	awaitEnd(t, standby, "tx", 0, 7)
	failover(t, standby)
	commit(t, standby.Admin(t), "dashboard", "tx", 7)
	if at := committed(t, standby.Admin(t), "dashboard", "tx", 0); at != 5 {
		t.Errorf("the group is at %d, and would skip the first new records", at)
	}
	standby.Produce(t, "tx", 0, "new")
	commit(t, standby.Admin(t), "dashboard", "tx", 7)
	if at := committed(t, standby.Admin(t), "dashboard", "tx", 0); at != 7 {
		t.Errorf("the group has read a new record, and is at %d", at)
	}
}

func TestAReaderOfARecordThatArrivesDuringThePromotionGoesBack(t *testing.T) {
	t.Parallel()
	t.Run("at once", func(t *testing.T) { readDuringThePromotion(t, false) })
	t.Run("when an interrupted failover is repeated", func(t *testing.T) { readDuringThePromotion(t, true) })
}

func readDuringThePromotion(t *testing.T, isInterrupted bool) {
	t.Parallel()
	source, c := harness.StartBroker(t, fewOffsets), harness.StartCluster(t, 1, append(slices.Clone(quick), fewOffsets)...)
	standby := c.Nodes[1]
	source.CreateTopic(t, "in", 1, nil)
	source.CreateTopic(t, "out", 1, nil)
	source.Produce(t, "in", 0, harness.Values("a", 5)...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: quickSamples})
	stop := testCopier.Start(t, []string{source.Addr})
	awaitSyncNote(t, standby, "transactions", "commit in transactions: copier")
	awaitGroupAt(t, standby, "copier", "in", 5)
	stop()
	own := startReader(t, standby, "dashboard", "in")
	own.awaitNext(t, 5)
	must.NoError(t, own.CommitUncommittedOffsets(harness.Context(t)))

	held, release := c.Stores[1].Keep(func(txn metastore.Txn) bool {
		return slices.ContainsFunc(txn.Then, func(op meta.Op) bool { return bytes.Contains(op.Value, []byte(`"restored":true`)) })
	})
	done := make(chan error, 1)
	failOver := func(ctx context.Context) error {
		_, err := standby.Mirrors().FailoverConsistent(ctx, "m", []string{"in", "out"}, "")
		return err
	}
	ctx, interrupt := context.WithCancel(harness.Context(t))
	defer interrupt()
	go func() { done <- failOver(ctx) }()
	harness.Eventually(t, "the failover has restored the offsets", func() bool { return held() > 0 })
	source.Produce(t, "in", 0, "beyond the point")
	own.awaitNext(t, 6)
	if isInterrupted {
		releaseOffsets := release
		held, release = c.Stores[1].Keep(func(txn metastore.Txn) bool {
			return slices.ContainsFunc(txn.Then, func(op meta.Op) bool { return bytes.Contains(op.Value, []byte(`"endBefore":6`)) })
		})
		releaseOffsets()
		harness.Eventually(t, "the promotion is being stored", func() bool { return held() > 0 })
		interrupt()
	}
	release()
	err, _ := harness.Receive(t, "the failover ends", done)
	if isInterrupted {
		harness.Eventually(t, "the repeated failover succeeds", func() bool { return failOver(harness.Context(t)) == nil })
		err = nil
	}
	must.NoError(t, err)
	harness.Eventually(t, "the member has joined again", func() bool { return own.isLost.Load() })
	standby.Produce(t, "in", 0, "new")
	own.requireRestartAt(t, 5)
}

func TestMembersWaitForAConsistentPointButNotForever(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	standby, ctx := s.standby.Nodes[1], harness.Context(t)
	startReader(t, standby, "dashboard", "in")
	awaitMembers(t, standby, "dashboard")
	image := standby.Image() // the failover of one topic has stored its point, and its node has died
	e, _ := image.Mirror("m")
	in, _ := image.TopicByName("in")
	rec := *e.Record
	rec.Cut = &meta.ConsistentCut{ID: "0123456789ab", StartID: rec.StartID, At: s.now()}
	rec.Cut.Offsets = map[string][]types.Offset{in.ID.String(): {20}}
	epoch, _ := image.BrokerEpoch(standby.NodeID())
	plans, err := control.UpdateMirror(image, rec, control.Me{ID: standby.NodeID(), Epoch: epoch})
	must.NoError(t, err)
	_, err = standby.Commit(ctx, plans[0])
	must.NoError(t, err)
	fetch := func() errcode.Code {
		_, code := standby.Groups().Offset(ctx, "dashboard", []types.TopicPartition{{Topic: "in"}})
		return code
	}
	harness.Eventually(t, "the member must wait", func() bool { return fetch() == errcode.CoordinatorLoadInProgress })
	inTransaction := standby.Groups().CommitTxn(ctx, group.TxnCommit{Commit: group.Commit{
		Group: "dashboard", Generation: -1, Offsets: []group.CommitOffset{{Topic: "in", Offset: 20, Retention: -1}},
	}})
	if inTransaction.Code != errcode.CoordinatorLoadInProgress {
		t.Errorf("a commit in a transaction got %+v", inTransaction)
	}
	s.ahead.Add(int64(2 * restorepoint.MaxRewind))
	if code := fetch(); code != errcode.None {
		t.Errorf("the member still gets %v", code)
	}
}
