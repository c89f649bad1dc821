package source

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

func TestAnOfflinePartitionDoesNotHideAShareGroupsOtherStartOffsets(t *testing.T) {
	k := newKfake(t, kfake.NumBrokers(1))
	k.ControlKey(int16(kmsg.DescribeShareGroupOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
		resp.Groups = []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: "g", Topics: []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{{Topic: "t",
			Partitions: []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
				{Partition: 0, StartOffset: 7}, {Partition: 1, ErrorCode: kerr.LeaderNotAvailable.Code}, {Partition: 2, StartOffset: -1}}}}}}
		return resp, nil, true
	})
	c := openTo(t, k.ListenAddrs(), nil, Options{})
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	g := c.ShareOffsets(t.Context(), []string{"g"}, "m")["g"]
	want := map[types.TopicPartition]CommittedOffset{{Topic: "t"}: {Offset: 7, Epoch: types.NoLeaderEpoch, Metadata: "m"}}
	if g.Err != nil || !maps.Equal(g.Offsets, want) || !slices.Equal(g.Unstarted, []types.TopicPartition{{Topic: "t", Partition: 2}}) {
		t.Errorf("%+v", g)
	}
	for partition, want := range []Code{CodeNone, errcode.LeaderNotAvailable, CodeNone} {
		if err := g.FirstUnreadable(func(tp types.TopicPartition) bool { return int(tp.Partition) == partition }); CodeOf(err) != want {
			t.Errorf("partition %d: %v", partition, err)
		}
	}
}

func TestASlowShareCoordinatorFailsTheGroupAndBlocksNoOtherRequest(t *testing.T) {
	k := newKfake(t, kfake.NumBrokers(1))
	asked := make(chan struct{}, 2)
	k.ControlKey(int16(kmsg.DescribeShareGroupOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		asked <- struct{}{}
		return nil, nil, true // no response
	})
	c := openTo(t, k.ListenAddrs(), map[string]string{"request.timeout.ms": "1000"}, Options{})
	if _, err := c.Metadata(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	described := make(chan error)
	go func() { described <- c.ShareOffsets(t.Context(), []string{"g"}, "m")["g"].Err }()
	<-asked
	if _, err := c.Groups(t.Context()); err != nil {
		t.Errorf("ListGroups meanwhile: %v", err)
	}
	if err := <-described; !errors.Is(err, ErrTimeout) {
		t.Errorf("got %v, want a timeout", err)
	}
	if len(asked) == 0 {
		t.Error("the request was not repeated")
	}
}
