package e2e

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestThrottledFetchIsNoEvidence(t *testing.T) {
	t.Parallel()
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	var allowed, withheld, refreshes atomic.Int32
	var noOffsets atomic.Bool
	allowed.Store(20_000)
	intercept(k, func(req *kmsg.FetchRequest) kmsg.Response {
		if req.MaxBytes <= allowed.Load() {
			return nil
		}
		withheld.Add(1)
		return &kmsg.FetchResponse{Version: req.Version, ThrottleMillis: 10}
	})
	intercept(k, func(req *kmsg.ListOffsetsRequest) kmsg.Response {
		if noOffsets.Load() && req.Topics[0].Partitions[0].Timestamp == -1 {
			refreshes.Add(1)
			return offsetsResponseFor(req, kerr.UnknownServerError.Code, map[string]int64{"t": -1})
		}
		return nil
	})
	produceTo(t, c, "t", 0, "0", "1")
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs()})
	awaitEnd(t, standby, "t", 0, 2)
	checkVerify(t, standby)

	allowed.Store(0)
	before := withheld.Load()
	harness.Eventually(t, "fetches are withheld", func() bool { return withheld.Load() > before+1 })
	produceTo(t, c, "t", 0, "2")
	if p := awaitReasonText(t, standby, "t", "SOURCE_THROTTLED"); p.LagRecords != 1 || p.Loss.Records != 1 || p.State != "MIRRORING" {
		t.Errorf("%+v, loss %+v", p, p.Loss)
	}

	noOffsets.Store(true)
	seenAt := awaitReasonText(t, standby, "t", "UNKNOWN_SERVER_ERROR").Loss.SeenAt
	before = refreshes.Load()
	harness.Eventually(t, "more lookups fail", func() bool { return refreshes.Load() > before+2 })
	if p := statusOf(t, standby, "t", 0); p.Loss.SeenAt != seenAt || p.SrcEnd != 3 {
		t.Errorf("without any evidence since %d: %+v", seenAt, p.Loss)
	}
	noOffsets.Store(false)
	allowed.Store(20_000)
	awaitEnd(t, standby, "t", 0, 3)
}

func TestOldBrokerLosesItsTail(t *testing.T) {
	t.Parallel()
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.MaxVersions(kversion.V2_3_0()))
	produceTo(t, c, "t", 0, "0", "1", "2 lost", "3 lost")
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs()})
	awaitEnd(t, standby, "t", 0, 4)
	standby.Stop(t)
	k.ShufflePartitionLeaders()
	intercept(k, func(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response { return epochResponseFor(req, 0, 2) })
	intercept(k, func(req *kmsg.FetchRequest) kmsg.Response {
		switch offset := req.Topics[0].Partitions[0].FetchOffset; {
		case offset > 2:
			return fetchResponseFor(req, kerr.OffsetOutOfRange.Code, -1, nil)
		case offset == 2:
			return fetchResponseFor(req, 0, 2, nil)
		}
		return nil
	})
	standby = standby.Restart(t)
	awaitEnd(t, standby, "t", 0, 2)
	if got := truncatedRanges(standby); !slices.Equal(got, [][2]int64{{2, 4}}) {
		t.Errorf("truncated %v", got)
	}
}

// serveFormatV1 makes topic t a log of v1 messages without leader epochs, one per character of the returned string.
func serveFormatV1(k *kfake.Cluster, values string) *atomic.Value {
	var log atomic.Value
	log.Store(values)
	intercept(k, func(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response { return epochResponseFor(req, -1, -1) })
	intercept(k, func(req *kmsg.ListOffsetsRequest) kmsg.Response {
		if req.Topics[0].Partitions[0].Timestamp != -1 {
			return offsetsResponseFor(req, 0, nil)
		}
		return offsetsResponseFor(req, 0, map[string]int64{"t": int64(len(log.Load().(string)))})
	})
	intercept(k, func(req *kmsg.FetchRequest) kmsg.Response {
		p, values := req.Topics[0].Partitions[0], log.Load().(string)
		end := int64(len(values))
		if p.LastFetchedEpoch >= 0 || p.FetchOffset > end {
			return fetchResponseFor(req, kerr.OffsetOutOfRange.Code, -1, nil)
		}
		var records []byte
		for o := p.FetchOffset; o < end; o++ {
			m := (&kmsg.MessageV1{Offset: o, Magic: 1, Timestamp: 1000, Value: []byte{values[o]}}).AppendTo(nil)
			binary.BigEndian.PutUint32(m[8:], uint32(len(m)-12))
			binary.BigEndian.PutUint32(m[12:], crc32.ChecksumIEEE(m[16:]))
			records = append(records, m...)
		}
		return fetchResponseFor(req, 0, end, records)
	})
	return &log
}

func TestOldMessageFormatIsConverted(t *testing.T) {
	t.Parallel()
	k, _ := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	log := serveFormatV1(k, "a")
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs()})
	awaitEnd(t, standby, "t", 0, 1)
	standby = standby.Restart(t)
	log.Store("abcde")
	awaitEnd(t, standby, "t", 0, 5)
	log.Store("abc")
	awaitEnd(t, standby, "t", 0, 3)
	if got := standby.Consume(t, "t", 0, 0, 3); !slices.Equal(got, []string{"a", "b", "c"}) || !slices.Equal(truncatedRanges(standby), [][2]int64{{3, 5}}) {
		t.Errorf("read %q after truncating %v", got, truncatedRanges(standby))
	}
	for values, equal := range map[string]batch.Range{"abc": {To: 3}, "aXc": {To: 1}} {
		log.Store(values)
		v, err := standby.Mirrors().Verify(harness.Context(t), "m", nil)
		if err != nil || (v.Partitions[0].Difference == "") != (values == "abc") || !slices.Equal(v.Partitions[0].RecordEqual, []batch.Range{equal}) {
			t.Errorf("verify against %s: %+v, %v", values, v, err)
		}
	}
	log.Store("abX")
	awaitReason(t, standby.Restart(t), "t", 0, core.SourceRewritten)
}

func TestOversizedBatchRaisesTheLimit(t *testing.T) {
	t.Parallel()
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	produceTo(t, c, "t", 0, "large")
	intercept(k, func(req *kmsg.FetchRequest) kmsg.Response {
		if len(req.Topics) > 0 && req.Topics[0].Partitions[0].PartitionMaxBytes < 1<<20 {
			return fetchResponseFor(req, 0, 1, nil)
		}
		return nil
	})
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs(), ClientConfig: map[string]string{"max.partition.fetch.bytes": "100000"}})
	awaitEnd(t, standby, "t", 0, 1)
}

// TestHangingRequestStallsNothingElse creates a topic while one kind of request gets no response.
func TestHangingRequestStallsNothingElse(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]kmsg.Key{"users": kmsg.DescribeUserSCRAMCredentials, "acls": kmsg.DescribeACLs, "leader": kmsg.ListOffsets, "tiered read": kmsg.Fetch} {
		t.Run(name, func(t *testing.T) {
			k, c := newKfake(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "cold"), kfake.SleepOutOfOrder())
			// Metadata requests go to the lowest address.
			first := int32(slices.Index(k.ListenAddrs(), slices.Min(k.ListenAddrs())))
			coldLeader := first
			if key == kmsg.ListOffsets {
				coldLeader = 1 - first
			}
			must.NoError(t, k.MoveTopicPartition("cold", 0, coldLeader))
			produceTo(t, c, "cold", 0, "remote", "local")
			var hanging atomic.Bool
			k.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				if req.Key() == key.Int16() && hanging.CompareAndSwap(false, true) {
					hang(t, k)
				} else if list, ok := req.(*kmsg.ListOffsetsRequest); ok && list.Topics[0].Partitions[0].Timestamp == -4 {
					return offsetsResponseFor(list, 0, map[string]int64{"cold": 1}), nil, true
				}
				return nil, nil, false
			})
			standby := startStandby(t)
			mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs(), Exclude: "live", ClientConfig: map[string]string{"request.timeout.ms": "3600000"}})
			harness.Eventually(t, "the request hangs", hanging.Load)
			if _, err := kadm.NewClient(c).CreateTopic(harness.Context(t), 1, 1, nil, "live"); err != nil {
				t.Fatal(err)
			}
			must.NoError(t, k.MoveTopicPartition("live", 0, first))
			produceTo(t, c, "live", 0, "x")
			if _, err := standby.Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Exclude: new(string)}); err != nil {
				t.Fatal(err)
			}
			awaitEnd(t, standby, "live", 0, 1)
		})
	}
}
