package garbage

import "testing"

func TestPercent(t *testing.T) {
	for mib, want := range map[uint64][2]uint64{0: {100, 100}, 40: {100, 100}, 100: {100, 400}, 512: {50, 200}, 8192: {50, 50}} {
		if got := [2]uint64{percent(mib<<20, false), percent(mib<<20, true)}; got != want {
			t.Errorf("%d MiB live: usual and tolerant percentages %v, want %v", mib, got, want)
		}
	}
}
