package groupsync

import (
	"testing"
	"time"

	"tidemark/internal/core/types"
)

// No sync follows a failover, so the error of the last one would stay.
func TestAClampIsShownAlthoughTheSourceDiedDuringASync(t *testing.T) {
	clamped, other := types.TopicPartition{Topic: "orders"}, types.TopicPartition{Topic: "orders", Partition: 1}
	s := syncedGroup{err: "the broker closed the connection", source: groupOffsets{clamped: {Offset: 9}, other: {Offset: 3}}}
	notes := map[groupPartition]clampNote{{"readers", clamped}: {from: 9, to: 5, reason: groupClamped}}
	shown := describeGroup("readers", s, map[types.TopicPartition]types.Offset{clamped: 5, other: 3}, notes, time.Time{})
	if len(shown) != 2 || shown[0].Reason != groupClamped || shown[1].Reason != s.err {
		t.Errorf("the group is shown as %+v", shown)
	}
}
