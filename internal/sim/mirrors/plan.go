package mirrors

import (
	"fmt"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/sim/kernel"
)

// mirrorsActions are those of the system of several clusters.
var mirrorsActions kernel.ActionKinds[*world]

//tidy:long a table, one action a row
func init() {
	of := func(f func(*site, kernel.Dice) string) func(*world, kernel.Dice) string {
		return func(w *world, d kernel.Dice) string {
			c := w.sites[d.IntN(len(w.sites))]
			what := f(c, d)
			if what == "" {
				return ""
			}
			return c.Prefix + what
		}
	}
	kafka := func(f func(*kafkamodel.Source, kernel.Dice) string) func(*world, kernel.Dice) string {
		return func(w *world, d kernel.Dice) string {
			if w.kafka == nil {
				return ""
			}
			return f(w.kafka, d)
		}
	}
	mirrorsActions = kernel.ActionKinds[*world]{
		{Name: "write", Rate: 60, Do: (*world).write},
		{Name: "commit", Rate: 10, Do: (*world).commit},
		{Name: "mirror", Rate: 3, Do: (*world).startMirror},
		{Name: "failover", Rate: 2, Do: (*world).failover},
		{Name: "failback", Rate: 2, Do: (*world).failback},
		{Name: "pause", Rate: 0.7, Do: (*world).pause},
		{Name: "resume", Rate: 0.7, Do: (*world).resume},
		{Name: "switchover", Rate: 1, Do: (*world).switchover},
		{Name: "abandon", Rate: 0.7, Do: (*world).abandon},
		{Name: "accept-gap", Rate: 0.7, Do: (*world).acceptGap},
		{Name: "delete-mirror", Rate: 0.5, Do: (*world).deleteMirror},
		{Name: "alter", Rate: 0.5, Do: (*world).alter},
		{Name: "reopen", Rate: 0.3, Do: (*world).reopen},
		{Name: "crash", Rate: 2, Do: of((*site).CrashOne)},
		{Name: "crash-in-write", Rate: 3, Do: of((*site).CrashInWrite)},
		{Name: "crash-all", Rate: 0.3, Do: of((*site).CrashAll)},
		{Name: "restart-cleanly", Rate: 1, Do: of((*site).RestartCleanly)},
		{Name: "cut-link", Rate: 2, Do: of((*site).CutLink)},
		{Name: "cut-wan", Rate: 2, Do: (*world).cutWAN},
		{Name: "cut-store", Rate: 1, Do: of((*site).CutStore)},
		{Name: "store-down", Rate: 0.4, Do: of((*site).StoreDown)},
		{Name: "hold-watch", Rate: 0.7, Do: of((*site).HoldWatch)},
		{Name: "expire-lease", Rate: 0.7, Do: of((*site).ExpireLease)},
		{Name: "disk-error", Rate: 0.5, Do: of((*site).DiskError)},
		{Name: "disk-full", Rate: 0.3, Do: of((*site).DiskFull)},
		{Name: "elect-preferred", Rate: 2, Do: (*world).electPreferred},
		{Name: "elect-unclean", Rate: 0.7, Do: (*world).electUnclean},
		{Name: "trim", Rate: 1, Do: (*world).trim},
		{Name: "kafka-write", Rate: 60, Do: kafka((*kafkamodel.Source).Produce)},
		{Name: "kafka-elect", Rate: 4, Do: kafka((*kafkamodel.Source).ElectCleanly)},
		{Name: "kafka-elect-unclean", Rate: 3, Do: kafka((*kafkamodel.Source).ElectUncleanly)},
		{Name: "kafka-down", Rate: 1, Do: kafka((*kafkamodel.Source).StopBroker)},
		{Name: "kafka-loses-tail", Rate: 0.5, Do: kafka((*kafkamodel.Source).LoseTail)},
		{Name: "kafka-retain", Rate: 1.5, Do: kafka((*kafkamodel.Source).ApplyRetention)},
		{Name: "kafka-compact", Rate: 2, Do: kafka((*kafkamodel.Source).Compact)},
		{Name: "kafka-recreate", Rate: 0.05, Do: kafka((*kafkamodel.Source).RecreateTopic)},
		{Name: "clock-jump", Rate: 0.5, Do: of((*site).ClockJump)},
		{Name: "crash-leader", Rate: 1, Do: (*world).crashLeader},
		{Name: "kafka-rewrite", Rate: 0, Do: kafka((*kafkamodel.Source).Rewrite)}, // of mutations that look for it
		{Name: "oversleep", Rate: 0, Do: (*world).oversleep},                      // of profiles that name it
		{Name: "drill", Rate: 0, Do: (*world).drill},
		{Name: "drill-delete", Rate: 0, Do: (*world).deleteDrill},
		{Name: "drill-write", Rate: 0, Do: (*world).writeDrill},
		{Name: "failover-consistent", Rate: 0, Do: (*world).failoverConsistent},
		{Name: "oversleep-office", Rate: 0, Do: (*world).oversleepOffice}, // of profiles that name it
		{Name: "switchover-dies", Rate: 0, Do: (*world).switchoverDies},
		{Name: "txn-dies", Rate: 0, Do: (*world).txnDies},
		{Name: "txn-replaced", Rate: 0, Do: (*world).txnReplaced},
		{Name: "kafka-relax", Rate: 0, Do: (*world).relax},
		{Name: "kafka-contradict", Rate: 0, Do: kafka((*kafkamodel.Source).Contradict)},
		{Name: "kafka-refill", Rate: 0, Do: kafka((*kafkamodel.Source).RecreateAndRefill)},
		{Name: "outage", Rate: 0, Do: (*world).beginOutage},
		{Name: "stale", Rate: 0, Do: (*world).beginStale},
		{Name: "rewind", Rate: 0, Do: (*world).beginRewind},
		{Name: "guest-return", Rate: 0, Do: (*world).returnWithGuest},
	}
}

func (w *world) Act(kind string, d kernel.Dice) string {
	what := mirrorsActions.Act(w, kind, d)
	if what != "" {
		w.k.Probe("action: " + kind)
	}
	return what
}

func (w *world) write(d kernel.Dice) string {
	l := w.pens[d.IntN(len(w.pens))]
	if len(l.Queue) > 4 {
		return ""
	}
	n := 1 + d.IntN(3)
	l.Write(n)
	return fmt.Sprintf("%s writes %d records", l.Who(), n)
}

// cutWAN cuts two clusters off each other, in one direction or both.
func (w *world) cutWAN(d kernel.Dice) string {
	c, far := w.pair(d)
	var here, there []string
	for _, m := range c.Machines {
		here = append(here, m.Name)
	}
	for _, id := range far.brokers() {
		there = append(there, far.nameOf(id))
	}
	return fmt.Sprintf("%s and %s %s", c.ID, far.clusterID(), w.net.Sever(d, 15*time.Second, here, there))
}

// anyPart picks a partition of the topic at a site; false if it has none.
func (w *world) anyPart(d kernel.Dice) (*site, meta.PartitionID, bool) {
	c := w.sites[d.IntN(len(w.sites))]
	id := meta.PartitionID{Topic: c.TopicID(), Number: int32(d.IntN(w.o.Partitions))}
	return c, id, c.record(id) != nil
}

func (w *world) electPreferred(d kernel.Dice) string { return w.elect(d, false) }

func (w *world) electUnclean(d kernel.Dice) string { return w.elect(d, true) }

func (w *world) elect(d kernel.Dice, unclean bool) string {
	c, id, ok := w.anyPart(d)
	if !ok {
		return ""
	}
	what := c.ElectFor(d, id, unclean)
	if what == "" {
		return ""
	}
	return c.Prefix + what
}

func (w *world) crashLeader(d kernel.Dice) string {
	c, id, ok := w.anyPart(d)
	if !ok {
		return ""
	}
	return c.Machine(c.record(id).Leader).Crashed()
}

// trim deletes the oldest records of a partition that is written (DeleteRecords).
func (w *world) trim(d kernel.Dice) string {
	c, id, ok := w.anyPart(d)
	if !ok || !c.record(id).Writable || w.o.Compacted {
		return ""
	}
	m := c.Machine(c.record(id).Leader)
	if m == nil || !m.Serves() {
		return ""
	}
	part, held := m.Node.Broker().Partition(id.Topic, id.Number)
	if !held {
		return ""
	}
	v, open := part.View()
	if !open || v.HighWatermark <= v.LogStart {
		return ""
	}
	to := v.LogStart + 1 + types.Offset(d.Int64N(int64(v.HighWatermark-v.LogStart)))
	m.Task(func() {
		ctx, cancel := m.Process.WithTimeout(m.Node.Context(), 5*time.Second)
		defer cancel()
		_, _ = part.DeleteRecords(ctx, to)
	})
	return fmt.Sprintf("%spartition %d begins at %d", c.Prefix, id.Number, to)
}
