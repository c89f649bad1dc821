package copier

import (
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/testkit/mirrortest"
)

func TestASuspensionExpiresOrIsLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet(t, mirrortest.NewNode(t, 1), nil)
		waited := func() time.Duration {
			began := time.Now()
			set.awaitResumed()
			return time.Since(began).Round(time.Second)
		}
		set.SuspendFetches(5 * time.Second)
		if got := waited(); got != 5*time.Second {
			t.Errorf("a suspension expired after %s", got)
		}
		set.SuspendFetches(5 * time.Second)
		time.AfterFunc(time.Second, func() { set.SuspendFetches(0) })
		if got := waited(); got != time.Second {
			t.Errorf("a lifted suspension lasted %s", got)
		}
	})
}
