package e2e

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

// sourceOfVersion returns a fake source that offers the mirror only the API versions of an old Kafka.
func sourceOfVersion(t *testing.T, versions *kversion.Versions) (*kfake.Cluster, *kgo.Client) {
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	intercept(k, func(req *kmsg.ApiVersionsRequest) kmsg.Response {
		if req.ClientSoftwareName == "kgo" {
			return nil
		}
		resp := &kmsg.ApiVersionsResponse{Version: req.Version}
		versions.EachMaxKeyVersion(func(key, version int16) {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
		})
		return resp
	})
	return k, c
}

// stallMirror holds the mirror's fetches until resume is called.
func stallMirror(t *testing.T, k *kfake.Cluster) (resume func()) {
	var fetchHeld atomic.Bool
	resumed := make(chan struct{})
	resume = sync.OnceFunc(func() { close(resumed) })
	t.Cleanup(resume)
	intercept(k, func(*kmsg.FetchRequest) kmsg.Response {
		fetchHeld.Store(true)
		k.SleepControl(func() { <-resumed })
		return nil
	})
	harness.Eventually(t, "a fetch is held", fetchHeld.Load)
	return resume
}

// The topic is replaced between two fetches, at a Kafka whose fetches carry no topic id.
func TestRecreatedUnseen(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		versions *kversion.Versions
		// start and end are those of the new topic. The copy has offsets 0 to 2.
		start int64
		end   int
		want  core.Reason
	}{
		"2.3 longer":            {kversion.V2_3_0(), 0, 6, core.SourceRewritten},
		"2.3 a later log start": {kversion.V2_3_0(), 2, 3, core.SourceRewritten},
		"2.8 longer":            {kversion.V2_8_0(), 0, 6, core.TopicIDMismatch},
		"2.8 starts at our end": {kversion.V2_8_0(), 3, 6, core.TopicIDMismatch},
		"2.8 empty":             {kversion.V2_8_0(), 0, 0, core.TopicIDMismatch},
	} {
		t.Run(name, func(t *testing.T) {
			k, client := sourceOfVersion(t, c.versions)
			produceTo(t, client, "t", 0, "0", "1", "2")
			standby := startStandby(t)
			mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs(), Settings: map[string]string{"mirror.metadata.refresh.ms": "3600000"}})
			awaitEnd(t, standby, "t", 0, 3)

			resume := stallMirror(t, k)
			replaceTopic(t, k, c.start, c.end)
			resume()
			if p := awaitReason(t, standby, "t", 0, c.want); p.Start != 0 || p.End != 3 {
				t.Errorf("the copy has changed: %+v", p)
			}
		})
	}
}

// replaceTopic recreates t with one record in each batch, so that a batch begins at the end of the copy.
func replaceTopic(t *testing.T, k *kfake.Cluster, start int64, end int) {
	admin := kadm.NewClient(harness.Connect(t, kgo.SeedBrokers(k.ListenAddrs()...)))
	if _, err := admin.DeleteTopic(harness.Context(t), "t"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(harness.Context(t), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	producer := harness.Connect(t, kgo.SeedBrokers(k.ListenAddrs()...))
	for _, value := range harness.Values("new", end) {
		produceTo(t, producer, "t", 0, value)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, start, -1)
	if _, err := admin.DeleteRecords(harness.Context(t), offsets); err != nil {
		t.Fatal(err)
	}
}

func TestAnIdlePartitionOfAnOldSourceIsNotCompared(t *testing.T) {
	t.Parallel()
	k, client := sourceOfVersion(t, kversion.V2_8_0())
	produceTo(t, client, "t", 0, "0")
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs()})
	awaitEnd(t, standby, "t", 0, 1)
	var fetches, comparisons atomic.Int32
	intercept(k, func(req *kmsg.FetchRequest) kmsg.Response {
		fetches.Add(1)
		for _, topic := range req.Topics {
			if topic.Topic == "t" && topic.Partitions[0].FetchOffset == 0 {
				comparisons.Add(1)
			}
		}
		return nil
	})
	harness.Eventually(t, "three empty fetches", func() bool { return fetches.Load() >= 3 })
	if n := comparisons.Load(); n != 0 {
		t.Errorf("%d comparisons while idle", n)
	}
	produceTo(t, client, "t", 0, "1")
	awaitEnd(t, standby, "t", 0, 2)
	if n := comparisons.Load(); n != 1 {
		t.Errorf("%d comparisons for one response with records", n)
	}
}
