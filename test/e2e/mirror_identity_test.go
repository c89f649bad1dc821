package e2e

import (
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// idlessSource has topic t with three mirrored records. It offers the API versions of Kafka 2.3 until upgraded is set.
type idlessSource struct {
	k        *kfake.Cluster
	c        *kgo.Client
	standby  *harness.Broker
	upgraded atomic.Bool
}

func mirrorIDlessSource(t *testing.T) *idlessSource {
	s := &idlessSource{}
	s.k, s.c = newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	intercept(s.k, func(req *kmsg.ApiVersionsRequest) kmsg.Response {
		if s.upgraded.Load() || req.ClientSoftwareName == "kgo" {
			return nil
		}
		resp := &kmsg.ApiVersionsResponse{Version: req.Version}
		kversion.V2_3_0().EachMaxKeyVersion(func(key, version int16) {
			resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: version})
		})
		return resp
	})
	produceTo(t, s.c, "t", 0, "0", "1", "2")
	s.standby = startStandby(t)
	mirrorOf(t, s.standby, mirrorconfig.Spec{Bootstrap: s.k.ListenAddrs(), Settings: map[string]string{"gap.policy": "continue"}})
	awaitEnd(t, s.standby, "t", 0, 3)
	return s
}

func (s *idlessSource) deleteTopic(t *testing.T) {
	if _, err := kadm.NewClient(s.c).DeleteTopic(harness.Context(t), "t"); err != nil {
		t.Fatal(err)
	}
}

func (s *idlessSource) createTopic(t *testing.T, start int64, end int) {
	c := harness.Connect(t, kgo.SeedBrokers(s.k.ListenAddrs()...))
	if _, err := kadm.NewClient(c).CreateTopic(harness.Context(t), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	produceTo(t, c, "t", 0, harness.Values("new", end)...)
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, start, -1)
	if _, err := kadm.NewClient(c).DeleteRecords(harness.Context(t), offsets); err != nil {
		t.Fatal(err)
	}
}

func TestSourceGainsTopicIDs(t *testing.T) {
	t.Parallel()
	s := mirrorIDlessSource(t)
	s.upgraded.Store(true)
	standby := s.standby.Restart(t)
	produceTo(t, s.c, "t", 0, "3")
	awaitEnd(t, standby, "t", 0, 4)
	if _, err := kadm.NewClient(s.c).CreatePartitions(harness.Context(t), 1, "t"); err != nil {
		t.Fatal(err)
	}
	awaitEnd(t, standby, "t", 1, 0)
	commit(t, kadm.NewClient(s.c), "app", "t", 4)
	adm := standby.Admin(t)
	harness.Eventually(t, "the group follows", func() bool { return committed(t, adm, "app", "t", 0) == 4 })
	checkVerify(t, standby)
	if got := truncatedRanges(standby); got != nil {
		t.Errorf("truncated %v", got)
	}
	standby.Stop(t)
	s.deleteTopic(t)
	s.createTopic(t, 4, 6) // only the remembered id can expose this one
	awaitReason(t, standby.Restart(t), "t", 0, core.TopicIDMismatch)
}

func TestRecreatedTopicWithoutID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seenGone, upgraded bool
		start              int64
		end                int
	}{
		"shorter":             {seenGone: true, end: 1},
		"longer":              {seenGone: true, end: 5},
		"starts at our end":   {seenGone: true, start: 3, end: 5},
		"starts past our end": {seenGone: true, start: 4, end: 5},
		"unnoticed and empty": {},
		"during an upgrade":   {upgraded: true, end: 5},
	} {
		t.Run(name, func(t *testing.T) {
			s := mirrorIDlessSource(t)
			if c.seenGone {
				s.deleteTopic(t)
				awaitReason(t, s.standby, "t", 0, core.SourceTopicGone)
			}
			must.NoError(t, s.standby.Mirrors().Pause(harness.Context(t), "m"))
			if !c.seenGone {
				s.deleteTopic(t)
			}
			s.createTopic(t, c.start, c.end)
			s.upgraded.Store(c.upgraded)
			standby := s.standby.Restart(t)
			standby.AwaitServed(t, "t")
			must.NoError(t, standby.Mirrors().Resume(harness.Context(t), "m"))
			if p := awaitReason(t, standby, "t", 0, core.TopicIDMismatch); p.Start != 0 || p.End != 3 {
				t.Errorf("%+v", p)
			}
		})
	}
}

func TestMissingTopicReturns(t *testing.T) {
	t.Parallel()
	s := mirrorIDlessSource(t)
	s.hideAndReturn(t, 4) // the last batch matches

	if _, err := s.standby.Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Settings: map[string]string{"mirror.retention.ms": "-1"}}); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 4, -1)
	if _, err := kadm.NewClient(s.c).DeleteRecords(harness.Context(t), offsets); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the source's log start is seen", func() bool { return statusOf(t, s.standby, "t", 0).SrcStart == 4 })
	s.hideAndReturn(t, 5) // the source has no batch to compare
	if p := statusOf(t, s.standby, "t", 0); p.Start != 0 {
		t.Errorf("%+v", p)
	}
}

// hideAndReturn hides the topic as a restarting broker does, then expects one more record to be mirrored.
func (s *idlessSource) hideAndReturn(t *testing.T, end int64) {
	md, err := kmsg.NewPtrMetadataRequest().RequestWith(harness.Context(t), s.c)
	must.NoError(t, err)
	var back atomic.Bool
	intercept(s.k, func(req *kmsg.MetadataRequest) kmsg.Response {
		if back.Load() {
			return nil
		}
		return &kmsg.MetadataResponse{Version: req.Version, ClusterID: md.ClusterID, Brokers: md.Brokers}
	})
	s.k.ShufflePartitionLeaders() // ends the fetch session
	awaitReason(t, s.standby, "t", 0, core.SourceTopicGone)
	back.Store(true)
	produceTo(t, s.c, "t", 0, "more")
	awaitEnd(t, s.standby, "t", 0, end)
}

// TestSourceGainsTopicIDsDuringAStay upgrades the source after a failover. The topic "u" is never recreated, and is
// compared after "t".
func TestSourceGainsTopicIDsDuringAStay(t *testing.T) {
	t.Parallel()
	for name, recreate := range map[string]func(*testing.T, *idlessSource){
		"the same topic": nil,
		"shorter":        func(t *testing.T, s *idlessSource) { s.createTopic(t, 0, 1) },
		"longer":         func(t *testing.T, s *idlessSource) { s.createTopic(t, 0, 5) },
		"no overlap":     func(t *testing.T, s *idlessSource) { s.createTopic(t, 3, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			s, ctx := mirrorIDlessSource(t), harness.Context(t)
			_, err := kadm.NewClient(s.c).CreateTopic(ctx, 2, 1, nil, "u")
			must.NoError(t, err)
			produceTo(t, s.c, "u", 1, "0")
			awaitEnd(t, s.standby, "u", 0, 0)
			awaitEnd(t, s.standby, "u", 1, 1)
			_, err = s.standby.Mirrors().Failover(ctx, "m", nil)
			must.NoError(t, err)
			_, err = s.standby.Admin(t).CreatePartitions(ctx, 1, "u")
			must.NoError(t, err)
			produceTo(t, s.c, "t", 0, "unmirrored")
			if recreate != nil {
				s.deleteTopic(t)
				recreate(t, s)
			}
			s.upgraded.Store(true)
			standby := s.standby.Restart(t)
			listed, err := kadm.NewClient(harness.Connect(t, kgo.SeedBrokers(s.k.ListenAddrs()...))).ListTopics(ctx)
			must.NoError(t, err)
			isSame := func(topic string) bool {
				local, _ := standby.Image().TopicByName(topic)
				return host.IsSourceOfAll(standby.Image(), local.ID, types.TopicID(listed[topic].ID))
			}
			harness.Eventually(t, "the ids are accepted", func() bool { return isSame("u") && (recreate != nil || isSame("t")) })
			if recreate != nil {
				if isSame("t") {
					t.Error("the recreated topic counts as the mirrored one")
				}
				return
			}
			harness.Eventually(t, "the unmirrored record is seen", func() bool {
				old := statusOf(t, standby, "t", 0).OldSource
				return old != nil && old.Unmirrored == 1
			})
		})
	}
}
