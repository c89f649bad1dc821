package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/rewind"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

const countsChangelog = "counter-counts-changelog"

// splitSource has the groups and their input on one broker, and a changelog and an output on another.
type splitSource struct {
	source, standby *harness.Cluster
	near, far       *harness.Broker
	// ahead moves the standby's clocks.
	ahead atomic.Int64

	mu       sync.Mutex
	isBroken bool
	toFar    []net.Conn
}

func startSplitSource(t *testing.T, nodes int, opts ...harness.Option) *splitSource {
	s := newSplitSource(t, nodes, opts...)
	mirrorOf(t, s.standby.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{s.near.Addr}})
	s.process(t, 0, 20)
	s.awaitCaughtUp(t, 20)
	return s
}

func newSplitSource(t *testing.T, nodes int, opts ...harness.Option) *splitSource {
	s := &splitSource{source: harness.StartCluster(t, 2, harness.WithSetting("offsets.topic.num.partitions", "1"))}
	var near types.BrokerID
	harness.Eventually(t, "the groups have a coordinator", func() bool {
		var err error
		near, err = s.source.Nodes[1].Groups().FindCoordinator(harness.Context(t), "counter")
		return err == nil
	})
	s.near, s.far = s.source.Nodes[near], s.source.Nodes[3-near]
	s.source.CreateTopic(t, "in", []types.BrokerID{near}, nil)
	s.source.CreateTopic(t, countsChangelog, []types.BrokerID{3 - near}, nil)
	s.source.CreateTopic(t, "out", []types.BrokerID{3 - near}, nil)
	s.standby = harness.StartCluster(t, nodes, slices.Concat(quick, []harness.Option{
		fewOffsets, harness.WithSetting("mirror.fetch.max.wait.ms", "500"), harness.WithSetting("mirror.history.interval.ms", "200"),
		harness.WithOptions(server.Options{DialSource: s.dial, Now: s.now}),
	}, opts)...)
	return s
}

// awaitCaughtUp waits until the standby knows that it has all output of the offsets that it has read. Having the records
// is not enough: if no fetch has confirmed that lately, as on a stalled machine, a failover must set the groups back.
func (s *splitSource) awaitCaughtUp(t *testing.T, end types.Offset) {
	awaitFarEnd(t, s.standby, countsChangelog, 0, end)
	awaitFarEnd(t, s.standby, "out", 0, end)
	polled := s.now()
	s.awaitProgress(t, "the offsets count", func(p setback.Progress) bool { return p.Copied > polled+1000 && len(p.Behind) == 0 })
}

func (s *splitSource) now() types.Millis {
	return types.Millis(time.Now().UnixMilli() + s.ahead.Load())
}

func (s *splitSource) dial(ctx context.Context, address string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if address == s.far.Addr && s.isBroken {
		return nil, errors.New("the link is down")
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil && address == s.far.Addr {
		s.toFar = append(s.toFar, conn)
	}
	return conn, err
}

// process is the work of two at-least-once applications, which commit after they have written.
func (s *splitSource) process(t *testing.T, from, to int) {
	for _, topic := range []string{"in", countsChangelog, "out"} {
		s.near.Produce(t, topic, 0, harness.Values("v", to-from)...)
	}
	for _, group := range []string{"counter", "copier"} {
		commit(t, s.near.Admin(t), group, "in", int64(to))
		awaitGroupAt(t, s.standby.Any(), group, "in", int64(to))
	}
	awaitFarEnd(t, s.standby, "in", 0, types.Offset(to))
}

// awaitProgress waits for a survey on every node.
func (s *splitSource) awaitProgress(t *testing.T, what string, holds func(setback.Progress) bool) {
	for id, node := range s.standby.Nodes {
		harness.Eventually(t, fmt.Sprintf("%s on node %d", what, id), func() bool {
			return holds(node.Mirrors().Rewinds().Progress("m"))
		})
	}
}

func (s *splitSource) loseLinkThenSource(t *testing.T, outage types.Millis) {
	s.loseLink(t, outage)
	s.source.Stop(t)
}

func (s *splitSource) breakLink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isBroken = true
	for _, conn := range s.toFar {
		_ = conn.Close()
	}
}

func (s *splitSource) repairLink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isBroken = false
}

// loseLink lets the applications continue from 20 to 50 while the mirror cannot reach their output.
func (s *splitSource) loseLink(t *testing.T, outage types.Millis) {
	s.breakLink()
	s.awaitProgress(t, "the changelog is behind", func(p setback.Progress) bool { return p.Behind[countsChangelog] != nil })
	s.ahead.Add(int64(outage))
	s.process(t, 20, 50)
	read := s.now()
	s.awaitProgress(t, "the offsets are ahead", func(p setback.Progress) bool {
		return p.ReadAt > p.Behind[countsChangelog][0].Copied+outage && p.Behind["in"] == nil && p.Copied >= read
	})
}

func (s *splitSource) restartStandby(t *testing.T) {
	for id := range s.standby.Nodes {
		s.standby.Nodes[id].Stop(t)
		s.standby.Restart(t, id)
	}
}

func (s *splitSource) requireOffsets(t *testing.T, counter, copier int64) {
	t.Helper()
	for group, want := range map[string]int64{"counter": counter, "copier": copier} {
		if at := committed(t, s.standby.Any().Admin(t), group, "in", 0); at != want {
			t.Errorf("group %s is at %d, want %d", group, at, want)
		}
	}
}

func TestAFailoverSetsGroupsBackToWhatWasCopied(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"", "--consistent", "--no-consistent"} {
		t.Run("flag"+flag, func(t *testing.T) {
			t.Parallel()
			s := startSplitSource(t, 1)
			s.loseLinkThenSource(t, 0)
			run, command := terminal(t, s.standby.Nodes[1]), []string{"mirror", "failover", "m"}
			if flag != "" {
				command = append(command, flag)
			}
			requireText(t, run(0, "", append(command, "--dry-run")...),
				"missing in "+countsChangelog+"-0, out-0", "will be set back by up to 60 records", "copier, counter")
			s.requireOffsets(t, 50, 50)
			requireText(t, requireOneLoss(t, run(0, "", append(command, "--yes")...)), "were set back by up to 60 records",
				"copier, counter")
			s.requireOffsets(t, 20, 20)

			commit(t, s.standby.Nodes[1].Admin(t), "counter", "in", 45)
			run(0, "", append(command, "--yes")...)
			s.restartStandby(t)
			s.requireOffsets(t, 45, 20)
		})
	}
}

func TestGroupsAreSetBackOnThreeRestartedNodes(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 3)
	s.loseLinkThenSource(t, 0)
	s.restartStandby(t)
	s.ahead.Add(int64(time.Hour / time.Millisecond)) // the limit counts from the last offset, and not from the failover
	mirrors := s.standby.Nodes[2].Mirrors()
	request := mirrorstatus.PreviewRequest{Failover: true, Point: mirrorstatus.PointIfDefault}
	p, err := mirrors.Preview(harness.Context(t), "m", request)
	must.NoError(t, err)
	st := failover(t, s.standby.Nodes[2])
	for _, findings := range [][]note.Note{p.Findings, st.Findings} {
		if !note.Has(findings, rewind.FindingSetBack) || note.Has(findings, rewind.FindingAhead) {
			t.Errorf("the findings are %+v", findings)
		}
	}
	s.requireOffsets(t, 20, 20)
}

func TestGroupsAreSetBackAfterTheirCoordinatorHasFrozen(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 3)
	s.standby.AwaitISR(t, coordinator.OffsetsTopic, 1, 2, 3)
	s.loseLinkThenSource(t, 0)
	frozen, err := s.standby.Nodes[1].Groups().FindCoordinator(harness.Context(t), "counter")
	must.NoError(t, err)
	freeze(t, s.standby, frozen)
	other, done := s.standby.Nodes[frozen%3+1], make(chan error, 1)
	go func() {
		_, err := other.Mirrors().FailoverOf(harness.Context(t), "m", mirrorstatus.FailoverOrder{NoConsistent: true})
		done <- err
	}()
	s.standby.Lapse(t, frozen)
	err, _ = harness.Receive(t, "the failover ends", done)
	must.NoError(t, err)
	if at := committed(t, other.Admin(t), "counter", "in", 0); at != 20 {
		t.Errorf("the group is at %d", at)
	}
}

func TestALongLagNeedsAChoice(t *testing.T) {
	t.Parallel()
	for choice, want := range map[string]struct{ code, offset int }{"reread": {0, 20}, "skip": {3, 50}} {
		t.Run(choice, func(t *testing.T) {
			t.Parallel()
			s := startSplitSource(t, 1)
			s.loseLinkThenSource(t, 2*restorepoint.MaxRewind)
			s.restartStandby(t)
			run := terminal(t, s.standby.Nodes[1])
			for code, flag := range []string{"--dry-run", "--yes"} {
				requireText(t, run(code, "", "mirror", "failover", "m", flag), "out-0", "reread up to 60 records",
					"tidemark mirror failover m --groups-ahead reread", "tidemark mirror failover m --groups-ahead skip")
			}
			if s.standby.Nodes[1].RecordOf("in", 0).Writable {
				t.Fatal("the failover went ahead")
			}
			s.requireOffsets(t, 50, 50)
			run(want.code, "", "mirror", "failover", "m", "--yes", "--groups-ahead", choice)
			s.requireOffsets(t, int64(want.offset), int64(want.offset))
		})
	}
}

func TestWithoutAHistoryALagNeedsAChoice(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1, harness.WithSetting("mirror.history.ms", "0"))
	s.loseLinkThenSource(t, 0)
	run := terminal(t, s.standby.Nodes[1])
	requireText(t, run(1, "", "mirror", "failover", "m", "--yes"), "log start", "reread up to 100 records")
	run(0, "", "mirror", "failover", "m", "--yes", "--groups-ahead", "reread")
	s.requireOffsets(t, 0, 0)
}

func TestANodeWhoseHistoryDoesNotOpenStillAsks(t *testing.T) {
	t.Parallel()
	s := newSplitSource(t, 1)
	broken := s.standby.Nodes[1]
	broken.Stop(t)
	must.NoError(t, os.RemoveAll(filepath.Join(broken.Dir, "history")))
	must.NoError(t, os.WriteFile(filepath.Join(broken.Dir, "history"), nil, 0o600))
	s.standby.Restart(t, 1)
	mirrorOf(t, s.standby.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{s.near.Addr}})
	s.process(t, 0, 20)
	s.breakLink()
	s.process(t, 20, 50)
	s.source.Stop(t)
	requireText(t, terminal(t, s.standby.Nodes[1])(1, "", "mirror", "failover", "m", "--yes"), "--groups-ahead reread")
}

func TestNoGroupGoesBackBeforeItsFirstPosition(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	s.awaitCaughtUp(t, 20) // so that the first records are clearly older than the lag
	s.loseLink(t, 0)
	for _, offset := range []int64{30, 45} {
		commit(t, s.near.Admin(t), "new", "in", offset)
		awaitGroupAt(t, s.standby.Any(), "new", "in", offset)
		read := s.now()
		s.awaitProgress(t, "the history has the offset", func(p setback.Progress) bool { return p.Copied > read+500 })
	}
	s.source.Stop(t)
	requireText(t, terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes"), "first commit")
	if at := committed(t, s.standby.Any().Admin(t), "new", "in", 0); at != 30 {
		t.Errorf("the new group is at %d", at)
	}
}

// The source is lost before any fetch from the silent broker is overdue.
func TestALinkThatHasOnlyJustFailedSetsGroupsBack(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	s.breakLink()
	s.process(t, 20, 50)
	s.source.Stop(t)
	terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes")
	s.requireOffsets(t, 20, 20)
}

func TestTopicsThatFailOverSeparatelySetGroupsBack(t *testing.T) {
	t.Parallel()
	for _, topics := range [][]string{{"in", countsChangelog, "out"}, {"out", countsChangelog, "in"}} {
		t.Run(topics[0]+" first", func(t *testing.T) {
			t.Parallel()
			s := startSplitSource(t, 1)
			s.loseLinkThenSource(t, 0)
			run := terminal(t, s.standby.Nodes[1])
			for i, topic := range topics {
				if said := run(0, "", "mirror", "failover", "m", "--topic", topic, "--yes"); i == 0 {
					requireText(t, said, "were set back", "copier, counter")
				}
				s.requireOffsets(t, 20, 20)
			}
		})
	}
}

func TestOutputThatHasFailedOverEarlierSetsGroupsBack(t *testing.T) {
	t.Parallel()
	for name, isLinkLost := range map[string]bool{"behind": true, "caught up": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSplitSource(t, 1, harness.WithSetting("mirror.watch.source.ms", "50"))
			processed := 20
			if isLinkLost {
				s.loseLink(t, 0)
				processed = 50
			}
			run := terminal(t, s.standby.Nodes[1])
			run(0, "", "mirror", "failover", "m", "--topic", "out", "--topic", countsChangelog, "--yes")
			s.process(t, processed, 60)
			s.source.Stop(t)
			run(0, "", "mirror", "failover", "m", "--yes")
			s.requireOffsets(t, 20, 20)
		})
	}
}

func TestAnEarlierFailoverWithoutATailNeedsNoChoice(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1, harness.WithSetting("mirror.watch.source.ms", "50"))
	standby := s.standby.Nodes[1]
	terminal(t, standby)(0, "", "mirror", "failover", "m", "--topic", "out", "--yes")
	s.ahead.Add(int64(2 * restorepoint.MaxRewind))
	s.near.Produce(t, "in", 0, "v")
	commit(t, s.near.Admin(t), "copier", "in", 21)
	awaitGroupAt(t, standby, "copier", "in", 21)
	harness.Eventually(t, "the watch has confirmed the offset", func() bool {
		return len(standby.Mirrors().Rewinds().Preview(harness.Context(t), rewind.Scope{Mirror: "m"})) == 0
	})
	s.source.Stop(t)
	s.restartStandby(t)
	terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes")
}

func TestARestartedLeaderDatesAnOldConsistentPoint(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	now := func() types.Millis { return types.Millis(time.Now().UnixMilli() + ahead.Load()) }
	source := newTxnSource(t, 3)
	standby := startStandby(t, append(quickHistory(), fewOffsets, harness.WithOptions(server.Options{Now: now}))...)
	source.CreateTopic(t, "in", 1, nil)
	source.Produce(t, "in", 0, harness.Values("v", 30)...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: quickSamples})
	advance := func(offset int64) {
		commit(t, source.Admin(t), "plain", "in", offset)
		awaitGroupAt(t, standby, "plain", "in", offset)
		read := now()
		harness.Eventually(t, "the history has the offset", func() bool {
			return standby.Mirrors().Rewinds().Progress("m").Copied > read+500
		})
	}
	source.data(t, 7, 0, 0, "whole", 0, 1, 2)
	source.commit(t, 7, 1, 0, 1, 2)
	advance(10)
	source.data(t, 7, 1, 0, "half", 0, 1, 2)
	source.commit(t, 7, 2, 0, 1)
	awaitPlannedCuts(t, standby, 30, 5, 5, 5)
	advance(20) // the output of these records follows the marker
	ahead.Add(int64(3 * restorepoint.MaxRewind))
	advance(30)
	source.Stop(t)
	standby = standby.Restart(t)
	run := terminal(t, standby)
	requireText(t, run(1, "", "mirror", "failover", "m", "--yes"), "reread up to 20 records")
	run(0, "", "mirror", "failover", "m", "--yes", "--groups-ahead", "reread")
	if at := committed(t, standby.Admin(t), "plain", "in", 0); at != 10 {
		t.Errorf("the group is at %d", at)
	}
}

// loseOutputOfAnotherMirror mirrors the input as m, and the rest as output, which then misses the last records.
func loseOutputOfAnotherMirror(t *testing.T, nodes int) *splitSource {
	s := newSplitSource(t, nodes)
	run := terminal(t, s.standby.Nodes[1])
	for name, topics := range map[string]string{"m": "in", "output": "out|" + countsChangelog} {
		run(0, "", "mirror", "create", name, "--source", s.near.Addr, "--topics", topics)
	}
	s.process(t, 0, 20)
	s.awaitCaughtUp(t, 20)
	polled := s.now()
	harness.Eventually(t, "the output is confirmed", func() bool {
		p := s.standby.Nodes[1].Mirrors().Rewinds().Progress("output")
		return p.Copied > polled && len(p.Behind) == 0
	})
	s.breakLink()
	s.process(t, 20, 50)
	s.source.Stop(t)
	return s
}

// A failover either sets the groups back or says that it could not, whichever of its requests the other nodes never get.
func TestAFailoverReportsNodesThatDoNotRespondAboutAnotherMirror(t *testing.T) {
	t.Parallel()
	for _, operation := range []string{"rewind-survey", "rewind-read"} {
		t.Run(operation, func(t *testing.T) {
			t.Parallel()
			s := loseOutputOfAnotherMirror(t, 3)
			s.standby.Gates.Lose(func(request []byte) bool {
				return bytes.Contains(request, []byte(operation)) && bytes.Contains(request, []byte(`"mirror":"m"`))
			})
			order := mirrorstatus.FailoverOrder{NoConsistent: true, GroupsAhead: mirrorstatus.GroupsReread}
			st, err := s.standby.Nodes[1].Mirrors().FailoverOf(harness.Context(t), "output", order)
			must.NoError(t, err)
			if !note.Has(st.Findings, rewind.FindingAhead) {
				t.Errorf("the findings are %+v", st.Findings)
			}
		})
	}
}

func TestTheOutputInAnotherMirrorSetsGroupsBack(t *testing.T) {
	t.Parallel()
	for _, order := range [][]string{{"m", "output"}, {"output", "m"}} {
		t.Run(order[0]+" first", func(t *testing.T) {
			t.Parallel()
			s := loseOutputOfAnotherMirror(t, 1)
			run := terminal(t, s.standby.Nodes[1])
			for _, name := range order {
				run(0, "", "mirror", "failover", name, "--yes")
				s.requireOffsets(t, 20, 20)
			}
		})
	}
}

func TestOffsetsAreMirroredAgainAfterARollback(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	s.loseLink(t, 0)
	run := terminal(t, s.standby.Nodes[1])
	requireText(t, run(0, "", "mirror", "failover", "m", "--yes"), "were set back")
	s.requireOffsets(t, 20, 20)
	s.repairLink()
	run(0, "", "mirror", "failback", "m", "--rollback", "--yes")
	awaitGroupAt(t, s.standby.Any(), "counter", "in", 50)
}

// No periodic survey has seen the records, which arrived after the offsets.
func TestARestartForgetsNothingThatWasCopied(t *testing.T) {
	t.Parallel()
	s := newSplitSource(t, 1, harness.WithSetting("mirror.history.interval.ms", "3600000"))
	s.breakLink()
	mirrorOf(t, s.standby.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{s.near.Addr}})
	s.process(t, 0, 20)
	s.repairLink()
	harness.Eventually(t, "the fetches have confirmed the offsets", func() bool {
		return len(s.standby.Nodes[1].Mirrors().Rewinds().Preview(harness.Context(t), rewind.Scope{Mirror: "m"})) == 0
	})
	s.source.Stop(t)
	s.restartStandby(t)
	terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--yes")
	s.requireOffsets(t, 20, 20)
}

func TestAMirrorThatIsCaughtUpSetsNothingBack(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		s := startSplitSource(t, 1)
		s.process(t, 20, 50)
		s.awaitCaughtUp(t, 50)
		s.source.Stop(t)
		if restarts {
			s.restartStandby(t)
		}
		st := failover(t, s.standby.Nodes[1])
		if note.Has(st.Findings, rewind.FindingSetBack) || note.Has(st.Findings, rewind.FindingAhead) {
			t.Errorf("the findings are %+v", st.Findings)
		}
		s.requireOffsets(t, 50, 50)
	}
}

func TestAnEarlierFailoverWithAQuietTailAtATidemarkSourceNeedsAChoice(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1, harness.WithSetting("mirror.watch.source.ms", "50"))
	terminal(t, s.standby.Nodes[1])(0, "", "mirror", "failover", "m", "--topic", "out", "--yes")
	s.process(t, 20, 30)
	s.ahead.Add(int64(3 * restorepoint.MaxRewind))
	s.near.Produce(t, "in", 0, "v")
	commit(t, s.near.Admin(t), "copier", "in", 31)
	awaitGroupAt(t, s.standby.Nodes[1], "copier", "in", 31)
	s.source.Stop(t)
	s.restartStandby(t)
	run := terminal(t, s.standby.Nodes[1])
	run(1, "", "mirror", "failover", "m", "--yes")
	run(0, "", "mirror", "failover", "m", "--groups-ahead", "reread", "--yes")
	if at := committed(t, s.standby.Nodes[1].Admin(t), "copier", "in", 0); at > 20 {
		t.Errorf("the group is at %d with 20 output records", at)
	}
}
