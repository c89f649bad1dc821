package partition

import (
	"testing"

	"tidemark/internal/storage/log"
)

func TestAHoldEndsOnceItIsLargeAndDwarfsTheRestOfTheLog(t *testing.T) {
	for _, c := range []struct {
		cleanMiB, heldMiB int64
		want              bool
	}{{1, 1000, false}, {1, 1100, true}, {500, 4000, false}, {500, 6000, true}} {
		clean := c.cleanMiB << 20
		partition := candidate{
			all: log.Cleanable{CleanBytes: clean, DirtyBytes: c.heldMiB << 20}, allowed: log.Cleanable{CleanBytes: clean},
		}
		if got := partition.hasOutgrownHold(); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
