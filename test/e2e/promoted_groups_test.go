package e2e

import (
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

// A restart repeats the failover, in case it was interrupted.
func TestOffsetsCommittedAfterFailoverStay(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "a", 1, nil)
	source.Produce(t, "a", 0, "one")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "a", 0, 1)
	failOver := func() {
		if _, err := standby.Mirrors().Failover(harness.Context(t), "m", nil); err != nil {
			t.Fatal(err)
		}
	}
	failOver()
	standby.Produce(t, "a", 0, "two", "three")
	commit(t, standby.Admin(t), "app", "a", 3)
	for _, after := range []string{"a repeated failover", "a restart"} {
		if after == "a restart" {
			standby = standby.Restart(t)
		}
		failOver()
		if at := committed(t, standby.Admin(t), "app", "a", 0); at != 3 {
			t.Fatalf("%s moved the group from 3 to %d", after, at)
		}
	}
}
