package transaction

import (
	"testing"

	"tidemark/internal/core/errcode"
)

func TestAbortWhileThePreviousTransactionIsEnding(t *testing.T) {
	for _, commit := range []bool{true, false} {
		b := newBench(t)
		p := b.fresh("a")
		b.add("a", p, "t-0")
		p.Epoch = b.end("a", p, commit, true).Epoch
		if code := b.end("a", p, false, true).Code; code != errcode.ConcurrentTransactions {
			t.Errorf("commit=%v, before its markers: %v", commit, code)
		}
		b.writeMarkers()
		if code := b.end("a", p, false, true).Code; code != errcode.None {
			t.Errorf("commit=%v, after its markers: %v", commit, code)
		}
	}
}
