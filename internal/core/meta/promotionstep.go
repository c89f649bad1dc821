package meta

import "bytes"

// IsPromotionStep reports whether two versions of a mirror's record differ only in the progress of a
// failover or switchover. It is false if either is nil.
func IsPromotionStep(before, after *MirrorRecord) bool {
	if before == nil || after == nil {
		return false
	}
	stops := before.Want == WantRunning && after.Want == WantStopped
	return (stops || before.Want == after.Want) && bytes.Equal(withoutProgress(*before), withoutProgress(*after))
}

func withoutProgress(r MirrorRecord) []byte {
	r.Want, r.SwitchedOver = "", ""
	r.Switch, r.NotSwitched, r.Route, r.SourceFence, r.Cut, r.Parts = nil, nil, nil, nil, nil, nil
	return r.Encode()
}
