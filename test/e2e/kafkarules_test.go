package e2e

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/harness"
)

func TestTimestampLimitOfZeroIsALimit(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	for key, rejected := range map[string]time.Duration{"before": -time.Minute, "after": time.Minute} {
		b.CreateTopic(t, key, 1, map[string]string{"message.timestamp." + key + ".max.ms": "0"})
		write := func(shift time.Duration) error {
			record := &kgo.Record{Topic: key, Timestamp: time.Now().Add(shift)}
			return b.Client(t).ProduceSync(harness.Context(t), record).FirstErr()
		}
		if err := write(rejected); !errors.Is(err, kerr.InvalidTimestamp) {
			t.Errorf("%s, beyond the limit: %v", key, err)
		}
		if err := write(-rejected); err != nil {
			t.Errorf("%s, in the other direction: %v", key, err)
		}
	}
}
