package offsetlog

import (
	"context"
	"testing"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/faketest"
)

type unthrottled struct{ Mirror }

func (unthrottled) Throttle(context.Context, int64, bool) {}
func (unthrottled) Now() types.Millis                     { return 1 }

func TestAPartitionThatEndsInAGapIsLoaded(t *testing.T) {
	k, _ := faketest.Start(t, 1, txnhistory.OffsetsTopic)
	faketest.EndInGap(k, 0, 5, 0)
	cfg, err := source.NewConfig(k.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client := source.Open(cfg, source.Options{})
	defer client.Close()
	md, err := client.Metadata(t.Context(), []string{txnhistory.OffsetsTopic})
	if err != nil {
		t.Fatal(err)
	}
	r := Open(Options{Mirror: unthrottled{}, Client: client})
	r.topic = md.Topics[0]
	r.sourceEnds = map[types.TopicPartition]types.Offset{txnhistory.OffsetsPartition(0): 5}
	r.history.SetPartitions(1)
	session := &leaderSession{client.NewSession(0, source.SessionOptions{}), fetchBytes}
	unread, _ := r.unread()
	_, err = r.fetch(t.Context(), session, unread[0])
	if l := r.history.Logs[0]; err != nil || !l.Loaded || l.End != 5 || l.ExactFrom != 5 {
		t.Errorf("%+v, %v", l, err)
	}
}
