package e2e

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

const month = 30 * 24 * time.Hour

// agingStandby is a standby whose wall clock the test moves.
type agingStandby struct {
	*harness.Broker
	ahead    atomic.Int64
	canaries int
}

func newAgingStandby(t *testing.T, opts ...harness.Option) *agingStandby {
	s := &agingStandby{}
	now := func() types.Millis { return types.Millis(time.Now().UnixMilli() + s.ahead.Load()) }
	s.Broker = startStandby(t, append(opts, harness.WithOptions(server.Options{Now: now}),
		harness.WithSetting("offsets.topic.num.partitions", "1"),
		harness.WithSetting("offsets.retention.check.interval.ms", "20"),
		harness.WithSetting("log.retention.check.interval.ms", "20"))...)
	return s
}

// pass moves the clock by 0 or by more than the offsets' retention. It waits until a local topic shows that the checks have run.
func (s *agingStandby) pass(t *testing.T, d time.Duration) {
	t.Helper()
	s.canaries++
	canary, adm := fmt.Sprint("canary-", s.canaries), s.Admin(t)
	s.CreateTopic(t, canary, 1, map[string]string{"retention.ms": "1"})
	commit(t, adm, canary, canary, 0)
	s.ahead.Add(d.Milliseconds())
	for range 3 { // the second check began after the move, and has ended before the third
		offset := s.Produce(t, canary, 0, "old")
		harness.Eventually(t, "local records expire", func() bool {
			starts, err := adm.ListStartOffsets(harness.Context(t), canary)
			return err == nil && starts[canary][0].Offset > offset
		})
	}
	if d > 0 {
		harness.Eventually(t, "local offsets expire", func() bool { return committed(t, adm, canary, canary, 0) < 0 })
	}
}

// lose stops the source, and waits until no response of it is under way.
func (s *agingStandby) lose(t *testing.T, source *harness.Broker) {
	source.Stop(t)
	harness.Eventually(t, "the standby notices", func() bool {
		return !slices.ContainsFunc(status(t, s.Broker).Partitions, func(p mirrorstatus.PartitionStatus) bool {
			return p.Reason == ""
		})
	})
}

// transact writes two records with the present time to partitions 0 and 1, and commit markers to those listed.
func (s txnSource) transact(t *testing.T, epoch int16, value string, marked ...int32) {
	for p := range int32(2) {
		options := batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: 7, Epoch: epoch}}
		b := batch.NewBuilder(options)
		b.Append(s.Now(), nil, []byte(value+" a"))
		b.Append(s.Now(), nil, []byte(value+" b"))
		raw, err := b.Build()
		must.NoError(t, err)
		s.append(t, p, raw)
	}
	for _, p := range marked {
		s.append(t, p, batch.NewMarker(batch.Commit, 7, epoch+1, 0, s.Now()))
	}
}

func TestAFailoverGivesTheSameResultAtOnceAfterARestartAndAMonthLater(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, c := range []struct{ restart, wait bool }{{}, {restart: true}, {wait: true}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			src, s := newTxnSource(t, 2), newAgingStandby(t, harness.WithSetting("mirror.transaction.sample.ms", "100"))
			src.transact(t, 0, "whole", 0, 1)
			src.transact(t, 1, "half", 0)
			mirrorOf(t, s.Broker, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Exclude: "canary-.*"})
			commit(t, src.Admin(t), "readers", "tx", 1, 100)
			awaitEnd(t, s.Broker, "tx", 0, 6)
			adm := s.Admin(t)
			harness.Eventually(t, "the offsets are mirrored", func() bool { return committed(t, adm, "readers", "tx", 1) == 5 })
			s.awaitSample(t)
			s.lose(t, src.Broker)

			if c.restart {
				s.Broker = s.Restart(t)
			}
			if c.wait {
				s.pass(t, month)
			}
			awaitPlannedCuts(t, s.Broker, 5, 5)
			if _, err := s.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, ""); err != nil {
				t.Fatal(err)
			}
			s.pass(t, 0)
			s.Produce(t, "tx", 0, "after")
			want := []string{"0 after", "0 whole a", "0 whole b", "1 whole a", "1 whole b"}
			if got := committedValues(t, s.Broker, len(want)); !slices.Equal(got, want) {
				t.Errorf("committed: %q, want %q", got, want)
			}
			adm = s.Admin(t)
			if a, b := committed(t, adm, "readers", "tx", 0), committed(t, adm, "readers", "tx", 1); a != 1 || b != 5 {
				t.Errorf("the group is at %d and %d, want 1 and 5", a, b)
			}
			groups, err := s.Mirrors().Groups(harness.Context(t), "m")
			if !slices.ContainsFunc(groups, func(g mirrorstatus.GroupSync) bool { return g.Clamped == 100 }) {
				t.Errorf("the lowered offset is not reported: %+v, %v", groups, err)
			}
			s.pass(t, month)
			if got := committed(t, adm, "readers", "tx", 0); got >= 0 {
				t.Errorf("a month after the failover, the idle group still has offset %d", got)
			}
		})
	}
}

// awaitSample waits until the transaction history has sampled the source's present state.
func (s *agingStandby) awaitSample(t *testing.T) {
	since := s.Now()
	harness.Eventually(t, "the source is sampled", func() bool {
		at, _ := s.Mirrors().Observed("m").CaughtUp()
		return at > since
	})
}

func TestOnlyGroupsThatTheSourceHasDeletedExpire(t *testing.T) {
	t.Parallel()
	source, s := harness.StartBroker(t), newAgingStandby(t, harness.WithSetting("offsets.retention.minutes", "1"))
	source.CreateTopic(t, "orders", 1, nil)
	source.Produce(t, "orders", 0, "1")
	commit(t, source.Admin(t), "idle", "orders", 1)
	commit(t, source.Admin(t), "removed", "orders", 1)
	mirrorOf(t, s.Broker, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Exclude: "canary-.*"})
	adm := s.Admin(t)
	has := func(group string) bool { return committed(t, adm, group, "orders", 0) == 1 }
	harness.Eventually(t, "the offsets are mirrored", func() bool { return has("idle") && has("removed") })
	if _, err := source.Admin(t).DeleteGroup(harness.Context(t), "removed"); err != nil {
		t.Fatal(err)
	}
	s.pass(t, 2*time.Minute)
	harness.Eventually(t, "the deleted group expires", func() bool { return !has("removed") })
	if !has("idle") {
		t.Error("a group that the source still has has expired")
	}
}

func TestTheRecoveryPointIncludesAnOutageOfTheStandby(t *testing.T) {
	t.Parallel()
	source, s := harness.StartBroker(t), newAgingStandby(t)
	source.CreateTopic(t, "big", 1, nil)
	source.Produce(t, "big", 0, "first")
	throttled := map[string]string{"mirror.throttle.bytes.per.second": "1000"}
	mirrorOf(t, s.Broker, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Exclude: "canary-.*", Settings: throttled})
	awaitEnd(t, s.Broker, "big", 0, 1)
	s.Stop(t)
	produceBig(t, source, "big")
	s.ahead.Add(time.Hour.Milliseconds())
	s.Broker = s.Restart(t)
	harness.Eventually(t, "the source's end is seen", func() bool { return statusOf(t, s.Broker, "big", 0).SrcEnd > bigRecords })
	source.Stop(t)
	for _, st := range []mirrorstatus.Status{status(t, s.Broker), failover(t, s.Broker)} {
		if l := st.Partitions[0].Loss; l.Records == 0 || l.Ms < time.Hour.Milliseconds() {
			t.Errorf("the missing records are an hour old, but a mirror that is %s reports %+v", st.State, l)
		}
	}
}
