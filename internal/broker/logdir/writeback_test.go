package logdir

import "testing"

func TestALargeJournalWaitsLongerForItsWriteBack(t *testing.T) {
	intervals := func(records int, commitsGoOn bool) (n int) {
		var timer writeBackTimer
		for version := int64(1); !timer.due(version, records); n++ {
			if commitsGoOn {
				version++
			}
		}
		return n
	}
	small, large, huge, busy := intervals(10, false), intervals(10*recordsPerInterval, false), intervals(1e9, false), intervals(10, true)
	if small != 1 || large != 11 || huge != maxPostponed-1 || busy != maxPostponed-1 {
		t.Errorf("waited %d, %d and %d intervals, and %d while busy", small, large, huge, busy)
	}
}
