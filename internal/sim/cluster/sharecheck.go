package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// shareLedger checks what one share group receives.
type shareLedger struct {
	c          *Cluster
	group      string // also its isolation level
	configured bool
	records    map[sharePlace]*shareRecord
	// targets are the offsets up to which the partitions must be consumed after the faults.
	targets map[int32]types.Offset
}

type sharePlace struct {
	partition int32
	offset    types.Offset
}

// shareDelivery is an acquired record, and how its member acknowledges it.
type shareDelivery struct {
	sharePlace
	count int16
	kind  int8
	// sent is set if the response held the record's batch.
	sent bool
}

type shareRecord struct {
	// mayBeDone is set once a member has asked to finish the record, or it was delivered for the last time.
	mayBeDone bool
	// floor is the highest delivery count that a successful acknowledgement has used up, since floorAt.
	floor   int16
	floorAt time.Duration
}

func newShareLedger(c *Cluster, group string) *shareLedger {
	return &shareLedger{c: c, group: group, records: map[sharePlace]*shareRecord{}, targets: map[int32]types.Offset{}}
}

// isKnownToAll reports whether every running broker has the group's configs.
func (l *shareLedger) isKnownToAll() bool {
	return !slices.ContainsFunc(l.c.Machines, func(m *Machine) bool {
		return m.Up() && (!m.Serves() || m.Node.Image().ConfigsOf(meta.Entity{Group: l.group}) == nil)
	})
}

func deliveriesOf(r kmsg.Response) (all []shareDelivery) {
	for _, t := range r.(*kmsg.ShareFetchResponse).Topics {
		for _, p := range t.Partitions {
			sent := map[types.Offset]bool{}
			for it := batch.Iterate(p.Records); it.Next(); {
				for o := it.Header.BaseOffset; o < it.Header.NextOffset(); o++ {
					sent[o] = !it.Header.IsControl()
				}
			}
			for _, a := range p.AcquiredRecords {
				for o := types.Offset(a.FirstOffset); o <= types.Offset(a.LastOffset); o++ {
					all = append(all, shareDelivery{sharePlace: sharePlace{p.Partition, o}, count: a.DeliveryCount, sent: sent[o]})
				}
			}
		}
	}
	return all
}

// delivered checks the records of a response to a request that was sent at the given time.
func (l *shareLedger) delivered(from *Machine, all []shareDelivery, sentAt time.Duration) {
	for _, d := range all {
		r := l.records[d.sharePlace]
		if r == nil {
			r = &shareRecord{}
			l.records[d.sharePlace] = r
		}
		switch {
		case !d.sent || d.count > shareDeliveryLimit:
			l.c.Check.fail("ShareDelivery", "%s acquires offset %d of partition %d with count %d; its batch was sent: %v", l.group, d.offset, d.partition, d.count, d.sent)
		case d.count <= r.floor && r.floorAt < sentAt && !l.mayHaveLost(d.partition) &&
			!l.isFormerLeader(from.ID, from.Node.LeaseIsOver(), d.partition):
			l.c.Check.fail("ShareAckKept", "%s receives offset %d of partition %d with count %d, although it was acknowledged at %v", l.group, d.offset, d.partition, d.count, r.floorAt)
		case d.count == shareDeliveryLimit:
			l.c.Kernel.Probe("share: the last delivery of a record")
			r.mayBeDone = true
		}
	}
}

// isFormerLeader reports a broker that is cut off from the metadata, and so delivers records that its successor has finished.
func (l *shareLedger) isFormerLeader(id types.BrokerID, lacksLease bool, number int32) bool {
	record := l.c.Check.ledger(meta.PartitionID{Topic: l.c.Topic, Number: number}).record
	return l.c.Kernel.Exempts(kernel.DeliveredByFormerLeader, record != nil && record.Leader != id && lacksLease)
}

// mayHaveLost reports an unclean election, which the operator may order after the faults.
func (l *shareLedger) mayHaveLost(number int32) bool {
	j := l.c.Check
	return j.ledger(l.c.offsetsPartition(l.group)).unclean >= 0 || j.ledger(meta.PartitionID{Topic: l.c.Topic, Number: number}).unclean >= 0
}

func (l *shareLedger) acknowledging(all []shareDelivery) {
	for _, d := range all {
		if d.kind != delivery.Release {
			l.records[d.sharePlace].mayBeDone = true
		}
	}
}

// acknowledged notes that the acknowledgements of one partition have succeeded.
func (l *shareLedger) acknowledged(all []shareDelivery, number int32) {
	for _, d := range all {
		used := int16(shareDeliveryLimit)
		if d.kind == delivery.Release {
			used = d.count
		}
		if r := l.records[d.sharePlace]; d.partition == number && used > r.floor {
			r.floor, r.floorAt = used, l.c.Kernel.Now
		}
	}
}

// sharesUnfinished names a record that a share group has neither finished nor received for the last time.
func (c *Cluster) sharesUnfinished() string {
	for _, l := range c.Check.shares {
		for number := range int32(c.Options.Partitions) {
			if why := l.unfinished(number); why != "" {
				return l.group + ": " + why
			}
		}
	}
	return ""
}

func (l *shareLedger) unfinished(number int32) string {
	headers, aborted, stable, err := l.c.readStable(number)
	if err != nil {
		return err.Error()
	}
	if _, chosen := l.targets[number]; !chosen {
		l.targets[number] = stable
	}
	for i, h := range headers {
		hidden := h.IsControl() || l.group == "read_committed" && aborted[h.BaseOffset]
		for o := h.BaseOffset; o < min(h.NextOffset(), l.targets[number]); o++ {
			switch r := l.records[sharePlace{number, o}]; {
			case hidden && r != nil && !l.mayHaveLost(number):
				l.c.Check.fail("NoAbortedRead", "%s has received offset %d of partition %d", l.group, o, number)
			case !hidden && r == nil && l.mayHaveSeenAborted(number, headers[i:]):
			case !hidden && (r == nil || !r.mayBeDone):
				return fmt.Sprintf("offset %d of partition %d is not consumed", o, number)
			}
		}
	}
	return ""
}

// mayHaveSeenAborted reports whether the group can have skipped the first batch for an abort marker that an unclean election then removed.
func (l *shareLedger) mayHaveSeenAborted(number int32, headers []batch.Header) bool {
	first := headers[0]
	marker := slices.IndexFunc(headers, func(h batch.Header) bool { return h.IsControl() && h.ProducerID == first.ProducerID })
	endedByAnotherLeader := first.IsTransactional() && marker >= 0 && headers[marker].PartitionLeaderEpoch != first.PartitionLeaderEpoch
	return l.c.Kernel.Exempts(kernel.TransactionLost, l.group == "read_committed" && l.mayHaveLost(number) && endedByAnotherLeader)
}

// readStable returns the batches below the leader's last stable offset, and the base offsets of
// those that an abort marker follows.
func (c *Cluster) readStable(number int32) (headers []batch.Header, aborted map[types.Offset]bool, stable types.Offset, err error) {
	leader := c.Machine(c.Check.ledger(meta.PartitionID{Topic: c.Topic, Number: number}).record.Leader)
	if leader == nil {
		return nil, nil, 0, fmt.Errorf("partition %d has no leader", number)
	}
	log, err := leader.Node.Partitions().Get(c.Topic, number)
	if err != nil {
		return nil, nil, 0, err
	}
	aborted, open := map[types.Offset]bool{}, map[types.ProducerID][]types.Offset{}
	for at := types.Offset(0); ; {
		var raw []byte
		raw, stable, err = readFrom(log, at)
		if err != nil || len(raw) == 0 {
			return headers, aborted, stable, err
		}
		for it := batch.Iterate(raw); it.Next(); {
			h := it.Header
			headers, at = append(headers, h), h.NextOffset()
			if marker, err := batch.ParseMarker(it.Raw); h.IsControl() && err == nil {
				for _, base := range open[h.ProducerID] {
					aborted[base] = marker.Kind == batch.Abort
				}
				delete(open, h.ProducerID)
			} else if h.IsTransactional() {
				open[h.ProducerID] = append(open[h.ProducerID], h.BaseOffset)
			}
		}
	}
}

// readFrom reads up to the high watermark, and returns the last stable offset.
func readFrom(log api.Partition, at types.Offset) (raw []byte, stable types.Offset, err error) {
	var out api.ReadResult
	req := api.ReadRequest{CurrentLeaderEpoch: types.NoLeaderEpoch, LastFetchedEpoch: types.NoLeaderEpoch, MaxBytes: 1 << 20, Replica: types.NoBroker}
	if err := log.Read(at, req, &out); err != nil || out.Release == nil {
		return nil, out.LastStable, err
	}
	defer out.Release()
	for _, p := range out.Records {
		piece := make([]byte, p.Len)
		if n, err := p.File.ReadAt(piece, p.Off); n < len(piece) {
			return nil, 0, err
		}
		raw = append(raw, piece...)
	}
	return raw, out.LastStable, nil
}
