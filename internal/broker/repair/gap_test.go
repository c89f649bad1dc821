package repair

import (
	"context"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/faketest"
)

func TestASourceThatEndsInAGapIsComparedToItsEnd(t *testing.T) {
	for localStart, isGap := range map[int64]bool{0: true, 3: false} {
		k, _ := faketest.Start(t, 1, "t")
		faketest.EndInGap(k, 0, 5, localStart)
		cfg, err := source.NewConfig(k.ListenAddrs(), nil)
		must(t, err)
		client := source.Open(cfg, source.Options{})
		t.Cleanup(client.Close)
		md, err := client.Metadata(t.Context(), []string{"t"})
		must(t, err)
		l, _, err := log.Open(log.Options{
			FS: vfs.NewMem(), Dir: "t-0", TopicPartition: types.TopicPartition{Topic: "t"}, Config: log.DefaultConfig(),
		})
		must(t, err)
		t.Cleanup(l.CloseUnclean)
		j := &job{
			Replica: Replica{Client: client, Pace: func(context.Context, int) {}}, Result: Result{To: 5},
			log: l, up: Upstream{TopicID: md.Topics[0].ID},
		}
		if _, equal, err := j.compare(t.Context(), &ownBatches{log: j.log}); equal != isGap || (err == nil) != isGap {
			t.Errorf("local log from %d: equal is %t, %v", localStart, equal, err)
		}
	}
}
