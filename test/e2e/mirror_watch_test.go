package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/relay"
)

func eventsOf(b *harness.Broker, kind string) (out []mirrorstatus.Event) {
	for _, e := range b.Mirrors().Events() {
		if e.Kind == kind {
			out = append(out, e)
		}
	}
	return out
}

// After a failover the old source may come back with what was not taken; what it takes from then on is an alarm.
func TestOldSourceGoesOn(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	at := relay.StartLink(t, source.Addr)
	standby := startStandby(t, harness.WithSetting("mirror.watch.source.ms", "100"))
	source.CreateTopic(t, "t", 1, nil)
	source.CreateTopic(t, "quiet", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at.Addr().String()}})
	source.Produce(t, "t", 0, "0", "1")
	source.Produce(t, "quiet", 0, "0")
	awaitEnd(t, standby, "t", 0, 2)
	awaitEnd(t, standby, "quiet", 0, 1)
	if err := standby.Mirrors().Pause(harness.Context(t), "m"); err != nil {
		t.Fatal(err)
	}
	source.Produce(t, "t", 0, "2 not taken", "3 not taken")
	source.Stop(t)
	if st := failover(t, standby); st.Reason != "" {
		t.Errorf("status right after the failover: %+v", st)
	}

	source = source.Restart(t)
	at.SetTarget(source.Addr)
	harness.Eventually(t, "the old source is seen again", func() bool { return len(eventsOf(standby, eventlog.SourceAhead)) > 0 })
	if e := eventsOf(standby, eventlog.SourceAhead)[0]; e.Topic != "t" || e.From != 2 || e.To != 4 || e.Records != 2 {
		t.Errorf("ahead: %+v", e)
	}
	if p := statusOf(t, standby, "t", 0); p.SrcEnd != 4 || p.OldSource.Unmirrored != 2 {
		t.Errorf("the tail is not shown: %+v", p)
	}
	if got := eventsOf(standby, eventlog.SplitBrain); len(got) != 0 {
		t.Errorf("an alarm without a move: %+v", got)
	}

	// The watch remembers over a restart where the source ended.
	standby = standby.Restart(t)
	source.Produce(t, "t", 0, "4 split")
	harness.Eventually(t, "the alarm", func() bool { return statusOf(t, standby, "t", 0).SplitBrain != nil })
	harness.Eventually(t, "the alarm's event", func() bool { return len(eventsOf(standby, eventlog.SplitBrain)) > 0 })
	if a := statusOf(t, standby, "t", 0).SplitBrain; a.From != 4 || a.To != 5 || a.FirstAt <= 0 {
		t.Errorf("alarm: %+v", a)
	}
	if p := statusOf(t, standby, "quiet", 0); p.SplitBrain != nil {
		t.Errorf("a quiet partition is alarmed: %+v", p)
	}
	if st := status(t, standby); !strings.Contains(st.Reason, "split brain") || st.State != "STOPPED" {
		t.Errorf("status: %+v", st)
	}
	source.Produce(t, "t", 0, "5 split")
	harness.Eventually(t, "the range grows", func() bool {
		a := statusOf(t, standby, "t", 0).SplitBrain
		return a != nil && a.From == 4 && a.To == 6
	})
	if n := len(eventsOf(standby, eventlog.SplitBrain)); n != 1 {
		t.Errorf("%d events in a minute", n)
	}
}

// A source that completes its open transactions, or elects a leader, has not accepted writes.
func TestOldSourceEndsTransactions(t *testing.T) {
	t.Parallel()
	ctx, source := harness.Context(t), harness.StartBroker(t)
	at := relay.StartLink(t, source.Addr)
	standby := startStandby(t, harness.WithSetting("mirror.watch.source.ms", "50"))
	source.CreateTopic(t, "t", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at.Addr().String()}})
	var producers []*kgo.Client
	for _, id := range []string{"aborts", "commits"} {
		cl := source.Client(t, kgo.TransactionalID(id))
		if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr()); err != nil {
			t.Fatal(err)
		}
		producers = append(producers, cl)
	}
	awaitEnd(t, standby, "t", 0, 2)
	failover(t, standby)
	requireSeen := func(end types.Offset, unmirrored int64, after types.Millis) {
		t.Helper()
		var p mirrorstatus.PartitionStatus
		harness.Eventually(t, "the source's end is seen", func() bool {
			p = statusOf(t, standby, "t", 0)
			return p.OldSource != nil && p.OldSource.End == end && p.OldSource.SeenAt > after
		})
		if p.SplitBrain != nil || p.OldSource.Unmirrored != unmirrored {
			t.Fatalf("at end %d: %+v, alarm %+v", end, p.OldSource, p.SplitBrain)
		}
	}
	for i, cl := range producers {
		if err := cl.EndTransaction(ctx, i == 1); err != nil {
			t.Fatal(err)
		}
		requireSeen(types.Offset(3+i), int64(i), 0) // only the commit is missing here
	}
	source.Stop(t)
	source = source.Restart(t)
	at.SetTarget(source.Addr)
	requireSeen(4, 1, types.Millis(time.Now().UnixMilli()))
	source.Produce(t, "t", 0, "split")
	harness.Eventually(t, "the alarm", func() bool {
		a := statusOf(t, standby, "t", 0).SplitBrain
		return a != nil && a.From == 4 && a.To == 5
	})
}

// Records whose time is after the failover are an alarm at the first look.
func TestOldSourceNeverStopped(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	standby := startStandby(t, harness.WithSetting("mirror.watch.source.ms", "600000"))
	source.CreateTopic(t, "t", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	source.Produce(t, "t", 0, "0")
	awaitEnd(t, standby, "t", 0, 1)
	failover(t, standby)
	source.Produce(t, "t", 0, "1 split")
	op := operate(t, standby)
	stdout, _ := op.run("mirror", "alter", "m", "-c", "mirror.watch.source.ms=50", "--yes")
	if !strings.Contains(stdout, "mirror.watch.source.ms") {
		t.Error(stdout)
	}
	standby = standby.Restart(t) // the loop sleeps for ten minutes otherwise
	harness.Eventually(t, "the alarm", func() bool {
		a := statusOf(t, standby, "t", 0).SplitBrain
		return a != nil && a.From == 1 && a.To == 2
	})
}

// An alteration is shown before it is made, and takes hold without a restart.
func TestMirrorAlter(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	standby := startStandby(t)
	source.CreateTopic(t, "a", 1, nil)
	source.CreateTopic(t, "b", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Topics: "a"})
	source.Produce(t, "a", 0, "0")
	source.Produce(t, "b", 0, "0")
	awaitEnd(t, standby, "a", 0, 1)
	op := operate(t, standby)
	var done mirror.Altered
	op.json(&done, "mirror", "alter", "m", "--topics", "b", "-c", "gap.policy=continue", "--dry-run")
	if !done.DryRun || len(done.Changes) != 2 || len(done.Warnings) != 1 || !strings.Contains(done.Warnings[0], "topic a") {
		t.Fatalf("%+v", done)
	}
	if said := op.fails("mirror", "alter", "m", "--topics", "(", "--yes"); !strings.Contains(said, "RE2") {
		t.Error(said)
	}
	if said := op.fails("mirror", "alter", "m", "-c", "no.such=1", "--yes"); !strings.Contains(said, "no.such") {
		t.Error(said)
	}
	if said := op.fails("mirror", "alter", "m", "--topics", "b"); !strings.Contains(said, "--yes") {
		t.Error(said)
	}
	op.json(&done, "mirror", "alter", "m", "--topics", "a|b", "-c", "gap.policy=continue", "--yes")
	if done.DryRun || len(done.Changes) != 2 || len(done.Warnings) != 0 {
		t.Errorf("%+v", done)
	}
	awaitEnd(t, standby, "b", 0, 1)
	op.json(&done, "mirror", "alter", "m", "--unset", "gap.policy", "--yes")
	if !slices.Contains(done.Changes, `setting gap.policy: "continue" reverts to the node's default`) {
		t.Errorf("%+v", done)
	}
}
