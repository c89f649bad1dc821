package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// damageValue changes one byte of a record of t-0 on a node's disk.
func damageValue(t *testing.T, b *harness.Broker, value string) {
	t.Helper()
	name := filepath.Join(b.Dir, "t-0", log.FileName(0, ".log"))
	data, err := os.ReadFile(name)
	must.NoError(t, err)
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	must.NoError(t, err)
	_, err = f.WriteAt([]byte("?"), int64(bytes.Index(data, []byte(value))))
	must.NoError(t, err, f.Close())
}

// stopWithoutRecoveryPoints leaves a node's directory as a crash of version 0.4.0 does.
func stopWithoutRecoveryPoints(t *testing.T, b *harness.Broker) {
	t.Helper()
	b.Stop(t)
	for _, name := range []string{dirfiles.CleanShutdownFile, log.RecoveryPointFile} {
		must.NoError(t, os.Remove(filepath.Join(b.Dir, name)))
	}
}

func awaitNodeEvent(t *testing.T, b *harness.Broker, kind string) {
	t.Helper()
	harness.Eventually(t, kind, func() bool {
		return slices.ContainsFunc(b.Mirrors().Events(), func(e mirrorstatus.Event) bool { return e.Kind == kind })
	})
}

// awaitScrub waits for the pass that follows a start. Only another reader finds what is damaged afterwards.
func awaitScrub(t *testing.T, b *harness.Broker) {
	t.Helper()
	harness.Eventually(t, "a pass of the scrub", func() bool {
		var began dto.Metric
		return b.Metrics().Log.ScrubBegan.Write(&began) == nil && began.GetGauge().GetValue() > 0
	})
}

func mirrorThreeBatches(t *testing.T, opts ...harness.Option) (source, standby *harness.Broker) {
	source, standby = harness.StartBroker(t), startStandby(t, opts...)
	source.CreateTopic(t, "t", 1, nil)
	for _, value := range []string{"first", "second", "third"} {
		source.Produce(t, "t", 0, value)
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "t", 0, 3)
	return source, standby
}

func TestRecoveryPointsFollowTheWrites(t *testing.T) {
	t.Parallel()
	source, standby := mirrorThreeBatches(t, harness.WithSetting("log.flush.background.interval.ms", "20"))
	for _, line := range []string{"t 0 3\n", "t 0 4\n"} {
		harness.Eventually(t, "the checkpoint has "+line, func() bool {
			text, _ := os.ReadFile(filepath.Join(standby.Dir, log.RecoveryPointFile))
			return strings.Contains(string(text), line)
		})
		source.Produce(t, "t", 0, "more")
	}
}

func TestDamageIsCopiedAgainFromTheSource(t *testing.T) {
	t.Parallel()
	source, standby := mirrorThreeBatches(t)
	isRepaired := func() bool { return bytes.Equal(standby.LogBytes(t, "t", 0), source.LogBytes(t, "t", 0)) }
	awaitScrub(t, standby)
	damageValue(t, standby, "second")
	if v, _ := standby.Mirrors().Verify(harness.Context(t), "m", nil); v.Equal {
		t.Fatal("the verification found nothing")
	}
	awaitNodeEvent(t, standby, "LOG_INTACT")
	checkVerify(t, standby)

	stopWithoutRecoveryPoints(t, standby)
	damageValue(t, standby, "first")
	standby = standby.Restart(t)
	harness.Eventually(t, "the log equals the source's", isRepaired)
}

func TestAMirrorResumesAfterItsLastBatchIsDamaged(t *testing.T) {
	t.Parallel()
	// Each position counts from the start of the last batch.
	for part, position := range map[string]int{"base offset": 3, "length": 11, "leader epoch": 14, "value": 68} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			source, standby := mirrorThreeBatches(t)
			standby.Stop(t)
			name := filepath.Join(standby.Dir, "t-0", log.FileName(0, ".log"))
			data, err := os.ReadFile(name)
			must.NoError(t, err)
			last := 0
			for it := batch.Iterate(data); it.Next(); {
				last = len(data) - len(it.Raw)
			}
			data[last+position] ^= 1
			must.NoError(t, os.WriteFile(name, data, 0o600))
			source.Produce(t, "t", 0, "fourth")
			standby.Restart(t)
			harness.Eventually(t, "the log equals the source's", func() bool {
				copied, _ := os.ReadFile(name)
				return bytes.Equal(copied, source.LogBytes(t, "t", 0))
			})
		})
	}
}

func TestAFailoverKeepsAndReportsWhatDamageHasLeft(t *testing.T) {
	t.Parallel()
	source, standby := mirrorThreeBatches(t)
	source.Stop(t)
	stopWithoutRecoveryPoints(t, standby)
	damageValue(t, standby, "second")
	standby = standby.Restart(t)
	awaitNodeEvent(t, standby, "LOG_DAMAGED")
	st, err := standby.Mirrors().FailoverOf(harness.Context(t), "m", mirrorstatus.FailoverOrder{})
	if err != nil || st.Loss.Damaged != 1 {
		t.Fatalf("loss %+v: %v", st.Loss, err)
	}
	fetches := standby.Client(t, kgo.ConsumeTopics("t")).PollFetches(harness.Context(t))
	if got := fetches.Records(); len(got) != 2 || got[1].Offset != 2 || string(got[1].Value) != "third" {
		t.Errorf("a consumer got %v: %v", got, fetches.Err())
	}
}

func TestADamagedLeaderHandsOverAndIsRefilled(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	c.AwaitISR(t, "t", 1, 2)
	for _, value := range []string{"first", "second", "third"} {
		c.ProduceAll(t, "t", kgo.AllISRAcks(), value)
	}
	damageValue(t, c.Nodes[1], "second")
	p, _ := c.Nodes[1].PartitionByName("t", 0)
	p.Log().Suspect(1)
	awaitNodeEvent(t, c.Nodes[1], "LOG_INTACT")
	c.AwaitISR(t, "t", 1, 2)
	c.AwaitEqual(t, "t", 1, 2)
}
