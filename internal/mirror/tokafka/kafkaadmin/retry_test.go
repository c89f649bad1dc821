package kafkaadmin

import (
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/protocol/source"
)

func TestAwaitRepeatsARequestThatTimedOutOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := Await(t.Context(), IsRefusal, func() error {
			calls++
			time.Sleep(2 * propagationTimeout) // on the test's own clock
			return source.ErrTimeout
		})
		if err == nil || calls != 2 {
			t.Errorf("got %v after %d calls", err, calls)
		}
	})
}
