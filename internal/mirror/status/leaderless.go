package status

import (
	"fmt"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// NoLeader begins the reason of a partition that nobody leads here: it copies nothing.
const NoLeader = "NO_LEADER"

// DescribeLeaderless says that nobody leads a partition here, and what helps. One
// that no broker can lead without an unclean election counts as failed: the record's
// state is of the time when somebody led, and nobody can write it now.
func DescribeLeaderless(image *meta.Image, e *meta.Partition, me control.Me, p *PartitionStatus) {
	rec := e.Record
	if !control.NeedsLeader(image, rec) {
		return
	}
	if rec.Restored {
		p.Reason = NoLeader + ": the metadata was restored, and its replicas' logs are about to be compared: " + control.Diagnose(image, e).Reason
		return
	}
	for _, id := range rec.Replicas {
		if _, registered := image.BrokerEpoch(id); !registered {
			continue
		}
		_, can, err := control.Elect(image, e.ID.Topic, e.ID.Number, id, false, me)
		switch {
		case err != nil:
			p.Reason = fmt.Sprintf("%s: %v", NoLeader, err)
			return
		case can:
			p.Reason = fmt.Sprintf("%s: broker %d can lead it here and is about to be elected", NoLeader, id)
			return
		}
	}
	outage := control.Diagnose(image, e)
	if !rec.Writable && (len(outage.WaitingFor) > 0 || !outage.CanForce) {
		p.State = meta.MirrorFailed
	}
	p.Reason = NoLeader + ": " + outage.Reason
}
