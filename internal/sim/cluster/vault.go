package cluster

import (
	"bytes"
	"fmt"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// remembered is what a machine's log held when its process ended.
type remembered struct {
	batches []workload.Batch
	start   types.Offset
	end     types.Offset
	// synced is the recovery point: below it everything survives a loss of power.
	synced    types.Offset
	lostPower bool
}

// Lost takes note of the end of a machine's process, and of what it had made durable.
// It goes by the last look at each log, because a crash in a disk operation can find the log's lock held.
func (j *Judge) Lost(m *Machine, power bool) {
	for _, h := range m.Parts {
		if h.Part.Log() == nil || !h.Known {
			continue
		}
		if r := j.ledger(h.ID).record; r != nil && !isReplica(r, m.ID) {
			continue // reassigned, which the node has not seen yet: its next start deletes the log
		}
		m.kept[h.ID] = &remembered{batches: h.Batches, start: h.Start, end: h.End, synced: h.synced}
	}
	for _, r := range m.kept {
		r.lostPower = r.lostPower || power
	}
}

// opened judges a log at the first look after a start: what was durable is there,
// or in the vault (a cut was under way), or was deleted by its owner (VaultComplete, R1).
func (j *Judge) opened(m *Machine, h *Held, l *ledger) {
	old := m.kept[h.ID]
	delete(m.kept, h.ID)
	for i := range m.owed[h.ID] {
		j.mustBeKept(m, h, &m.owed[h.ID][i], "it was cut before the process ended")
	}
	delete(m.owed, h.ID)
	if old == nil || l.compacted || m.lateKept > 0 {
		return
	}
	for i := range old.batches {
		b := &old.batches[i]
		if b.Next <= max(h.Start, l.starts.legal) && h.Start <= old.end || h.Has(b) || j.lostUnsynced(old, b) {
			continue
		}
		j.mustBeKept(m, h, b, fmt.Sprintf("it was durable (log [%d, %d), synced to %d) when the process ended", old.start, old.end, old.synced))
	}
}

// forgotten drops what is known of a replica that a machine is to hold no more.
func (j *Judge) forgotten(id meta.PartitionID, rec *meta.PartitionRecord) {
	for _, m := range j.c.Machines {
		if rec == nil || !isReplica(rec, m.ID) {
			delete(m.kept, id)
			delete(m.owed, id)
		}
	}
}

func isReplica(rec *meta.PartitionRecord, id types.BrokerID) bool {
	for _, r := range rec.Replicas {
		if r == id {
			return true
		}
	}
	return false
}

// removed judges what went from a log: by a cut it is in the vault (VaultComplete).
// What a log start passed was let go by its owner, which startMoved judges, unless the leader may never have had it.
func (j *Judge) removed(m *Machine, h *Held, l *ledger, old *workload.Shadow) {
	if l.compacted {
		return
	}
	anew := h.Start > old.End
	if anew {
		j.c.Kernel.Probe("follower: log begins anew above its end")
	}
	isLetGo := !anew && !j.followsOutsider(m, h, l, old)
	for i := range old.Batches {
		b := &old.Batches[i]
		if h.Has(b) || isLetGo && b.Next <= h.Start {
			continue
		}
		j.mustBeKept(m, h, b, "it was cut")
		if j.c.Kernel.Failure != nil {
			return
		}
	}
}

// followsOutsider reports whether a log without retention has yet to catch up with a leader from outside the ISR and ELR (R28).
func (j *Judge) followsOutsider(m *Machine, h *Held, l *ledger, old *workload.Shadow) bool {
	rec, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number)
	if rec == nil || j.c.Options.RetentionBytes > 0 || !h.Part.IsFollowing() || len(old.Batches) == 0 {
		return false
	}
	return max(old.Batches[len(old.Batches)-1].Epoch, l.inSyncIn[m.ID]) < rec.OutsiderEpoch
}

// mustBeKept asks the machine's vault for a removed batch.
func (j *Judge) mustBeKept(m *Machine, h *Held, b *workload.Batch, why string) {
	if m.lateKept > 0 {
		m.owed[h.ID] = append(m.owed[h.ID], *b)
		return // the mutation's turn comes when the process ends
	}
	v := m.Node.Broker().Vault()
	if v.Usage().DroppedRecords > 0 {
		j.c.Kernel.Probe("vault: full, uncommitted records dropped")
		j.droppedRightly(m, h, b)
		return // R29 let some go, and they are counted
	}
	if !j.inVault(m, v, h.ID, b.Raw) {
		j.fail("VaultComplete", "%s %s: %s is gone from the log [%d, %d) and not in the vault: %s", m.Name, h.Part.Name(), b, h.Start, h.End, why)
	}
}

// droppedRightly demands that a record which anybody was promised is never dropped unkept (R29).
func (j *Judge) droppedRightly(m *Machine, h *Held, b *workload.Batch) {
	l := j.ledger(h.ID)
	if j.mayDrop(l, b) || j.inVault(m, m.Node.Broker().Vault(), h.ID, b.Raw) {
		return
	}
	j.fail("VaultComplete", "%s %s: %s was %s and is dropped unkept by a full vault (R29)", m.Name, h.Part.Name(), b, l.committed[b.Base].how)
}

// inVault looks for a batch in a machine's vault.
func (j *Judge) inVault(m *Machine, v *vault.Vault, id meta.PartitionID, raw []byte) bool {
	entries, err := v.List()
	if err != nil {
		j.fail("VaultComplete", "the vault of %s can't be read: %v", m.Name, err)
		return true
	}
	for i := range entries {
		e := &entries[i]
		if e.TopicID != id.Topic || e.Partition != id.Number || e.Damaged != "" {
			continue
		}
		for _, b := range j.entryBatches(m, v, e.ID) {
			if bytes.Equal(b, raw) {
				return true
			}
		}
	}
	return false
}

// entryBatches reads an entry once; what is kept never changes.
func (j *Judge) entryBatches(m *Machine, v *vault.Vault, id string) [][]byte {
	key := m.Name + " " + id
	if list, ok := j.vaults[key]; ok {
		return list
	}
	var list [][]byte
	err := v.Batches(id, func(_ *batch.Header, raw []byte) error {
		list = append(list, bytes.Clone(raw))
		return nil
	})
	if err != nil {
		if !m.Disk.Dead {
			j.fail("VaultComplete", "entry %s of %s can't be read: %v", id, m.Name, err)
		}
		return nil
	}
	j.vaults[key] = list
	return list
}

// keeper is what takes a cut's records in the place of the vault, for mutations.
func (m *Mutation) keeper(of *Machine) func(log.Keeper) log.Keeper {
	switch {
	case m.NoVault:
		return func(log.Keeper) log.Keeper { return workload.NoKeeper{} }
	case m.VaultLate:
		return func(v log.Keeper) log.Keeper { return &lateClusterKeeper{m: of, p: of.Process, vault: v} }
	}
	return nil
}

// lateClusterKeeper keeps a removal a while after the cut.
type lateClusterKeeper struct {
	m     *Machine
	p     *kernel.Process
	vault log.Keeper
}

// Keep implements log.Keeper.
func (l *lateClusterKeeper) Keep(r log.Removal) (string, error) {
	copied, err := workload.CopyRemoval(r)
	if err != nil {
		return "", err
	}
	l.m.lateKept++
	l.p.Later(2*time.Second, "keep late", func() {
		if l.m.lateKept--; l.m.lateKept == 0 {
			clear(l.m.owed)
		}
		_, _ = l.vault.Keep(copied) // what comes of it is what the checkers are to see
	})
	return "kept-later", nil
}

// rulesOf are the rules of a process of a machine.
func (m *Mutation) rulesOf(of *Machine) partition.Rules {
	r := m.Rules
	if k := m.keeper(of); k != nil {
		r.Mirrors.Keeper = k
	}
	return r
}

// raiseVaults is the operator who gives full vaults room after the faults: one
// node after the other is restarted with a larger bound.
func (c *Cluster) raiseVaults() {
	if c.Options.VaultBytes <= 0 || c.Host != nil {
		return
	}
	c.Options.VaultBytes = 0
	for i, m := range c.Machines {
		c.Kernel.After(time.Duration(i)*8*time.Second, "operator raises vault.max.bytes", func() {
			if m.Up() && !m.ShutDown(100*time.Millisecond) {
				m.kill()
			}
		})
	}
}
