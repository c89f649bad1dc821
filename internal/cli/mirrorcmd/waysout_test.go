package mirrorcmd

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/broker/mirror"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/core/meta"
)

// TestStatusNamesTheWayOut: each reason that needs somebody is explained once, with the names to type.
func TestStatusNamesTheWayOut(t *testing.T) {
	st := mirror.Status{Mirror: "dr", Partitions: []mirror.PartitionStatus{
		{Topic: "a", Reason: ""}, {Topic: "b", Reason: "SOURCE_GAP: 3-5"}, {Topic: "c", Reason: "SOURCE_GAP: 0-9"}, {Topic: "d", Reason: "SOURCE_LEADER_MOVED"},
		{Topic: "e", Reason: "TOPIC_ID_MISMATCH: made again"},
	}}
	want := []string{
		"SOURCE_GAP: the source deleted records before they were copied: run `mirror accept-gap dr --topic=b` to skip them and resume mirroring",
		"TOPIC_ID_MISMATCH: run `mirror failover dr --topic=e` to make this copy writable; to discard it and mirror the source's new topic, run `mirror drop-kept dr --topic=e`",
	}
	if got := waysOut(st); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	dead := mirror.Status{Mirror: "dr", State: "RUNNING", Reason: "a:9092: connect: can't be reached: connection refused", FailingMs: 190_400, WayOut: "is it running?"}
	if got := waysOut(dead); len(got) != 1 || !strings.HasSuffix(got[0], "retrying. To fix: is it running?") {
		t.Errorf("of a source that can't be reached: %q", got)
	}
	if got := headline(dead); got != "mirror dr of cluster -: RUNNING: a:9092: connect: can't be reached: connection refused (for 3m10s)" {
		t.Errorf("headline: %q", got)
	}
}

// TestVerifyOfNothing is no proof that both sides are equal.
func TestVerifyOfNothing(t *testing.T) {
	c := mirrorVerifyCmd{named: named{Name: "dr"}}
	c.Output = "json"
	f := func(v mirror.Verify, ok bool) {
		t.Helper()
		if err := c.show(cmdenv.Streams{Out: io.Discard, Err: io.Discard}, v, nil); errors.Is(err, cmdenv.ErrUnmet) == ok {
			t.Errorf("%+v: %v", v, err)
		}
	}
	f(mirror.Verify{Done: true, Equal: true, Partitions: []mirror.VerifyPartition{{Topic: "a"}}}, true)
	f(mirror.Verify{Done: true, Equal: true}, false)
	f(mirror.Verify{Done: true, Equal: true, NotHere: 3}, false)
}

// TestWaitSeesTopicsThatAreRefused: a topic that can't be mirrored has no partition,
// and a mirror without it is not caught up.
func TestWaitSeesTopicsThatAreRefused(t *testing.T) {
	c := mirrorWaitCmd{For: "caught-up"}
	st := mirror.Status{Mirror: "dr", State: "RUNNING", Partitions: []mirror.PartitionStatus{{Topic: "a", State: meta.MirrorMirroring}}}
	if got := c.missing(st); got != "" {
		t.Errorf("it waits for %q", got)
	}
	st.Reason = "b: a topic of this name exists here"
	if c.missing(st) == "" {
		t.Error("a mirror that leaves a topic out is caught up")
	}
	if c.For = "stopped"; c.missing(st) == st.Reason {
		t.Error("a failover waits for a topic that isn't mirrored")
	}
}

// TestStatusPrintsItsSwitchover: what an operator may have to do about it comes below the table.
func TestStatusPrintsItsSwitchover(t *testing.T) {
	var out, errs strings.Builder
	st := mirror.Status{Mirror: "dr", State: "RUNNING", Partitions: []mirror.PartitionStatus{{Topic: "a"}}}
	target := cmdenv.Target{Output: "table"}
	show := func() string {
		t.Helper()
		out.Reset()
		errs.Reset()
		if err := printStatus(target, cmdenv.Streams{Out: &out, Err: &errs}, st); err != nil {
			t.Fatal(err)
		}
		return errs.String()
	}
	if got := show(); got != "" {
		t.Errorf("without any it prints %q", got)
	}
	st.Switchover = &mirror.SwitchoverStatus{Attempt: 3, State: "working", Message: "switchover 3: it is under way"}
	if got := show(); got != "switchover 3: it is under way\n" {
		t.Errorf("it prints %q", got)
	}
	target.Output = "json"
	if got := show(); got != "" || !strings.Contains(out.String(), `"attempt": 3`) {
		t.Errorf("as JSON it prints %q and %s", got, out.String())
	}
}

func TestWhatAMirrorWaitsFor(t *testing.T) {
	c := &mirrorWaitCmd{For: "caught-up", MaxLag: 5}
	f := func(lag int64, want string) {
		t.Helper()
		if got := c.missing(mirror.Status{Partitions: []mirror.PartitionStatus{{Topic: "t", State: "MIRRORING", LagRecords: lag}}}); got != want {
			t.Errorf("%d: %q, want %q", lag, got, want)
		}
	}
	f(5, "")
	f(6, "t-0 is 6 records behind")
	f(-1, "t-0: the lag is unknown: the source's end offset has not been read yet")
}
