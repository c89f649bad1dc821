package replica

// ReusedEpoch detects a leader epoch that was issued twice, which a metadata restore can
// cause: the leader accepted the follower's last epoch, yet continues with an older one.
// It returns where that older epoch ends in the follower's log. Unlike a comparison of
// batches, this evidence also holds for compacted logs.
func ReusedEpoch(own *Log, r Reply) (EpochEnd, bool) {
	last, ok := own.LastEpoch()
	if !ok || len(r.Batches) == 0 || r.Batches[0].Epoch >= last {
		return EpochEnd{}, false
	}
	d := EpochEnd{Epoch: r.Batches[0].Epoch, End: own.LogEnd}
	d.End = CutPoint(own, d)
	return d, true
}
