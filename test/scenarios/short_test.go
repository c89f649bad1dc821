//go:build kafka

package scenarios

import (
	"testing"

	"tidemark/test/fixture/cluster"
)

// TestShort is the part of the twin and fault suites that every change must pass. Each of its scenarios must end right, and
// together they must cover the listed features.
func TestShort(t *testing.T) {
	for _, short := range []struct {
		suite
		seeds    []uint64
		features []string
	}{
		{twinSuite, []uint64{1026, 1030, 1039, 5375}, []string{
			"operator: truncated Kafka", "operator: converted", "undo: bad records", lostPages,
		}},
		{faultSuite(), []uint64{2, 39}, nil},
	} {
		t.Run(short.target, func(t *testing.T) {
			short.suite.features = short.features
			short.blockedOneIn = len(short.seeds) + 1
			short.isPartial = true
			short.run(t, cluster.Latest, short.seeds, true)
		})
	}
}
