package mirrorcmd

import (
	"errors"
	"io"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

func TestHeadlineOfAFailingMirror(t *testing.T) {
	dead := status.Status{Mirror: "dr", State: "RUNNING", Reason: "a:9092: connect: can't be reached: connection refused", FailingMs: 190_400}
	if got := headline(dead); got != "mirror dr of cluster -: RUNNING: a:9092: connect: can't be reached: connection refused (for 3m10s)" {
		t.Errorf("headline: %q", got)
	}
}

// TestVerifyOfNothing is no proof that both sides are equal.
func TestVerifyOfNothing(t *testing.T) {
	c := mirrorVerifyCmd{named: named{Name: "dr"}}
	c.Output = "json"
	f := func(v status.Verify, ok bool) {
		t.Helper()
		if err := c.show(cmdenv.Streams{Out: io.Discard, Err: io.Discard}, v, nil); errors.Is(err, cmdenv.ErrUnmet) == ok {
			t.Errorf("%+v: %v", v, err)
		}
	}
	f(status.Verify{Done: true, Equal: true, Partitions: []status.VerifyPartition{{Topic: "a"}}}, true)
	f(status.Verify{Done: true, Equal: true}, false)
	f(status.Verify{Done: true, Equal: true, NotHere: 3}, false)
}

// TestWaitSeesTopicsThatAreRefused: a topic that can't be mirrored has no partition,
// and a mirror without it is not caught up.
func TestWaitSeesTopicsThatAreRefused(t *testing.T) {
	c := mirrorWaitCmd{For: "caught-up"}
	st := status.Status{Mirror: "dr", State: "RUNNING", Partitions: []status.PartitionStatus{{Topic: "a", State: meta.MirrorMirroring}}}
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

func TestWhatAMirrorWaitsFor(t *testing.T) {
	c := &mirrorWaitCmd{For: "caught-up", MaxLag: 5}
	f := func(lag int64, want string) {
		t.Helper()
		if got := c.missing(status.Status{Partitions: []status.PartitionStatus{{Topic: "t", State: "MIRRORING", LagRecords: lag}}}); got != want {
			t.Errorf("%d: %q, want %q", lag, got, want)
		}
	}
	f(5, "")
	f(6, "t-0 is 6 records behind")
	f(-1, "t-0: the lag is unknown: the source's end offset has not been read yet")
}

func TestVerifyExplainsAPartitionWithoutBatches(t *testing.T) {
	rows := verifyTable(status.Verify{Partitions: []status.VerifyPartition{{From: 7, VerifiedTo: 7}, {VerifiedTo: 7, Batches: 1}}}).Rows
	if got := []string{rows[0][6], rows[1][6]}; !slices.Equal(got, []string{"none (no records to compare)", "none"}) {
		t.Errorf("%q", got)
	}
}
