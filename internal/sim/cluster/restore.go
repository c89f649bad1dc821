package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/vfs"
)

// metadataBackup is what an operator keeps: a file (tidemark cluster backup), and
// beside it a snapshot of the store, as etcd's own tools take it.
type metadataBackup struct {
	file     *backup.Backup
	snapshot mem.Backup
	topic    types.TopicID
	replicas map[meta.PartitionID][]types.BrokerID
	epochs   map[meta.PartitionID]types.LeaderEpoch
	at       time.Duration
}

// restores is what becomes of restores in a run.
type restores struct {
	begun, ids int
	// wentBack: the store was put back and nobody has said so; nobody may start who has
	// followed it further (METADATA_WENT_BACK). to is the revision it went back to.
	wentBack bool
	to       meta.Revision
	// pastFrom: of revisions below it the store holds nothing any more, 0: it holds all since it went back.
	pastFrom meta.Revision
}

// takeBackup takes a backup, as an operator does who sleeps well.
func (c *Cluster) takeBackup(kernel.Dice) string {
	if c.Topic.IsZero() || c.storeIsDown || c.Options.Members > 0 && !c.Check.hasOffsets || c.Options.Txns > 0 && !c.Check.hasTxns {
		return ""
	}
	file, err := backup.Take(context.Background(), c.Store, "cluster")
	if err != nil {
		return ""
	}
	b := &metadataBackup{file: file, snapshot: c.Store.Backup(), topic: c.Topic, replicas: map[meta.PartitionID][]types.BrokerID{}, epochs: c.Check.epochsNow(), at: c.Kernel.Now}
	for id, l := range c.Check.ledgers {
		if l.record != nil {
			b.replicas[id] = l.record.Replicas
		}
	}
	c.backup = b
	return fmt.Sprintf("at revision %d", file.Revision)
}

// restore puts the metadata back to the last backup: all nodes are stopped, the
// metadata is put back, they start.
func (c *Cluster) restore(d kernel.Dice) string {
	b := c.backup
	if b == nil || b.topic != c.Topic || c.wantTopic != c.Topic || c.stopped || c.storeIsDown || c.restores.begun >= 2 {
		return ""
	}
	c.restores.begun++
	c.stopped = true
	c.backup = nil // what is older than a restore is another story
	for _, m := range c.Machines {
		if d.Chance(0.6) || !m.ShutDown(0) {
			m.kill()
		}
	}
	c.Kernel.After(6*time.Second, "nodes that don't stop are killed", func() {
		for _, m := range c.Machines {
			m.kill()
		}
		c.whenUnregistered(func() { c.putBack(b, d) })
	})
	return fmt.Sprintf("of revision %d: all nodes are stopped", b.file.Revision)
}

// kill ends a process without any loss of what it has written.
func (m *Machine) kill() {
	if !m.Up() {
		return
	}
	m.Kernel.Probe("disk: process killed")
	m.Cluster.Observer().Lost(m, false)
	m.Disk.Dead = true
	m.gone()
}

// whenUnregistered goes on once no broker is registered any more, and the store answers.
func (c *Cluster) whenUnregistered(then func()) {
	busy := c.storeIsDown
	for _, seen := range c.Check.LeaseOf {
		busy = busy || seen.ended < 0
	}
	if kvs, _, err := c.Store.Range(context.Background(), meta.KeysOf("cluster").Root()+"brokers/"); err != nil || len(kvs) > 0 {
		busy = true
	}
	if busy {
		c.Kernel.After(time.Second, "operator waits", func() { c.whenUnregistered(then) })
		return
	}
	then()
}

// putBack puts a backup in the place of the present metadata: from the file, or
// silently, as a snapshot of the store does. Then some node has to notice.
func (c *Cluster) putBack(b *metadataBackup, d kernel.Dice) {
	if c.healed {
		if !c.restores.wentBack { // otherwise recoverInPlace needs the nodes stopped, and starts them
			c.start()
		}
		return
	}
	c.Store.ReleaseLate()
	c.Store.DropFaults() // they were drawn for the nodes, not for the operator
	c.Check.metadataBack(b)
	if d.Chance(0.5) || c.mutation.restoreUnmarked {
		c.must("delete the metadata", c.deleteAll())
		if c.mutation.restoreUnmarked {
			c.must("restore", c.putUnmarked(b.file))
			c.start()
			return
		}
		_, err := backup.Restore(context.Background(), c.Store, b.file, meta.SupportedFeatures(), c.restoreID(), kernel.Epoch2026)
		c.must("restore", err)
		c.restores.wentBack = false // this one says so, whatever came before
		c.Check.oneHistory()
		c.Kernel.Probe("operator: metadata restored from a file")
		c.start()
		return
	}
	c.saveCheckpointed()
	c.Store.Restore(b.snapshot)
	c.Check.backInSilence(b)
	c.restores.wentBack, c.restores.to, c.restores.pastFrom = true, b.file.Revision, 0
	for _, m := range c.Machines {
		m.joinedBack = false
	}
	c.Kernel.Note("operator", "the store is put back to revision %d, and nobody says so", b.file.Revision)
	c.start()
	c.Kernel.After(d.Between(5*time.Second, 15*time.Second), "operator reads what the nodes say", c.recoverInPlace)
}

// recoverInPlace is tidemark cluster restore --in-place.
func (c *Cluster) recoverInPlace() {
	if !c.restores.wentBack {
		return
	}
	c.stopped = true
	for _, m := range c.Machines {
		m.kill()
	}
	c.whenUnregistered(func() {
		c.Store.ReleaseLate()
		c.Check.metadataBack(nil)
		_, err := backup.Recover(context.Background(), c.Store, "cluster", c.restoreID(), kernel.Epoch2026)
		c.must("restore --in-place", err)
		c.restores.wentBack = false
		c.Check.oneHistory()
		c.Kernel.Probe("operator: metadata recovered in place")
		c.start()
	})
}

// restoreID gives each restore an id of its own (I-221): one may begin before another is done.
func (c *Cluster) restoreID() string {
	c.restores.ids++
	return "restore-" + strconv.Itoa(c.restores.ids)
}

// restoreNumber orders the ids of restoreID. It is 0 for metadata that was never restored.
func restoreNumber(id string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(id, "restore-"))
	return n
}

func restoreOf(kvs []metastore.KV, rev meta.Revision) string {
	image, _ := meta.Load("cluster", kvs, rev)
	if c, ok := image.Cluster(); ok {
		return c.Record.RestoreID()
	}
	return ""
}

func (c *Cluster) must(what string, err error) {
	c.Kernel.Note("operator", "%s: %v", what, err)
	if err != nil {
		c.Check.fail("RestoreWorks", "%s: %v", what, err)
	}
}

// start lets the nodes start.
func (c *Cluster) start() {
	c.stopped = false
	c.StoreChanged()
	for i, m := range c.Machines {
		c.Kernel.After(time.Duration(i)*20*time.Millisecond, "boot", m.boot)
	}
}

// deleteAll deletes the cluster's keys, as etcdctl does.
func (c *Cluster) deleteAll() error {
	kvs, _, err := c.Store.Range(context.Background(), meta.KeysOf("cluster").Root())
	for chunk := range slices.Chunk(kvs, 100) {
		var txn metastore.Txn
		for _, kv := range chunk {
			txn.Then = append(txn.Then, meta.Delete(kv.Key))
		}
		_, fault := c.Store.Txn(context.Background(), txn)
		err = errors.Join(err, fault)
	}
	return err
}

// metadataBack takes note that the records are older ones from now on. b is nil where
// the store went back before. Whose replicas are others now may have been lost: their
// folders are set aside and told.
func (j *Judge) metadataBack(b *metadataBackup) {
	for id, l := range j.ledgers {
		if j.c.Kernel.Exempts(kernel.LostInRestore, b != nil && l.record != nil && !sameReplicas(b.replicas[id], l.record)) {
			clear(l.committed)
			l.top = nil
			l.unclean = j.c.Kernel.Now
			j.forgetGroups(id)
			if t := j.c.txns; t != nil {
				t.judge.forgotten(id)
			}
		}
		if l.record != nil && !l.record.Restored {
			l.before = slices.Concat(l.record.ISR, l.record.ELR)
		}
		l.record, l.uncleanIn = nil, -1 // epochs below it may be given again
	}
	clear(j.revisions)
	clear(j.LeaseOf)
	j.seen = 0
}

// keepsOne reports whether one of the members has lost nothing since: its process
// lives, or its present registration says that all was kept.
func (j *Judge) keepsOne(members []meta.ISRMember) bool {
	return slices.ContainsFunc(members, func(m meta.ISRMember) bool {
		now := j.LeaseOf[m.ID]
		return now != nil && (now.epoch == m.BrokerEpoch || j.clean[now.epoch] == m.BrokerEpoch)
	})
}

// sameReplicas reports whether who held a partition then holds it now, and somebody leads it:
// then the best of their logs has all that was promised.
func sameReplicas(then []types.BrokerID, now *meta.PartitionRecord) bool {
	a, b := slices.Sorted(slices.Values(then)), slices.Sorted(slices.Values(now.Replicas))
	return slices.Equal(a, b) && now.Leader != types.NoBroker && !now.Restored
}

// started judges a process that serves while the metadata is older than what its
// folder has followed, and nobody has said so (MetadataWentBack, R19). Whose folder
// knew nothing newer when it first read this metadata has followed it rightly since.
func (j *Judge) started(m *Machine) {
	if !m.Node.IsReady() {
		return
	}
	if j.c.restores.wentBack && !m.toldBack {
		m.toldBack = true
		j.startedAfterRollback(m)
	}
	m.noteProven()
}

// noteProven notes the revision of a running node's record. A node without disk faults has saved
// the one of its registration before it serves. A later one counts once it is on its disk.
func (m *Machine) noteProven() {
	entry, ok := m.Node.Image().NodeEntry(m.ID)
	if !ok || entry.ModRevision == m.provenTo || m.Cluster.restores.wentBack {
		return
	}
	isFirst := m.provenIn != m.Life && m.Node.Broker().Health() == nil && m.Kernel.Probes["disk: full"] == 0
	m.provenIn = m.Life
	saved, _ := vfs.ReadFile(m.Mem, kernel.LogDir+"/node-record-checkpoint", 512)
	if strings.HasSuffix(string(saved), fmt.Sprintf("\n%d\n", entry.ModRevision)) {
		m.provenTo = entry.ModRevision
	} else if isFirst {
		m.provenTo = m.bootedOn + 1
	}
}

// startedAfterRollback fails unless the node had no means to detect the rollback.
func (j *Judge) startedAfterRollback(m *Machine) {
	switch {
	case m.provenTo > j.c.restores.to && !m.forgotten:
		j.fail("MetadataWentBack", "%s serves on metadata that was put back to revision %d, although it had rewritten its record at %d", m.Name, j.c.restores.to, m.provenTo)
		return
	case m.followedTo <= j.c.restores.to:
		j.c.Kernel.Probe("restore: a node starts that knew nothing newer")
	case m.joinedBack:
		j.c.Kernel.Probe("restore: a node starts again on metadata that it found when it knew nothing newer")
	case m.pastGone && m.followedTo <= m.bootedOn && (m.since == 0 || m.since > m.followedTo):
		// Nothing tells the histories apart: the store has dropped its past, and whoever is registered came later.
		m.joinedBack = true
	default:
		j.fail("MetadataWentBack", "%s serves on metadata that was put back to revision %d, and was at %d when it read it; its folder had followed it to %d",
			m.Name, j.c.restores.to, m.bootedOn, m.followedTo)
		return
	}
	j.c.Kernel.Probe(kernel.RollbackUndetected.Probe())
}

// followedNotes are the files in which a folder notes how far it has followed the metadata:
// the one by which it deletes, and that of a restore it has entered and not yet swept after.
var followedNotes = []string{"metadata-revision-checkpoint", "metadata-restore-checkpoint"}

// noteFollowed reads how far a machine's folder has followed the metadata, before a start:
// what the furthest of its notes says. Revisions rise but where the store goes back in silence:
// of a restore that came after that, which it has entered, the note of it is the later one.
func (m *Machine) noteFollowed() {
	m.toldBack, m.followedTo, m.bootedOn = false, 0, 0
	sweptFor := ""
	for _, name := range followedNotes {
		raw, err := vfs.ReadFile(m.Mem, kernel.LogDir+"/"+name, 512)
		if err != nil {
			continue
		}
		lines := strings.Split(strings.TrimSpace(string(raw)), "\n")
		if len(lines) < 4 || lines[0] != "3" {
			continue
		}
		n, err := strconv.ParseInt(lines[2], 10, 64)
		if err != nil {
			continue
		}
		if lines[1] != "" && lines[1] != sweptFor {
			m.followedTo = 0
		}
		m.followedTo, sweptFor = max(m.followedTo, meta.Revision(n)), lines[1]
	}
	m.followedRestore = sweptFor
}

// noteRead takes note of the metadata that a process reads before it registers: at which
// revision, the first registration in it that was made since it went back, and whether
// the store still knows what it was when this folder last followed it.
func (m *Machine) noteRead(kvs []metastore.KV, rev meta.Revision) {
	r := &m.Cluster.restores
	if r.wentBack && restoreNumber(m.followedRestore) < restoreNumber(restoreOf(kvs, rev)) {
		// The node has not run since before the snapshot's restore, so its revision is of another history.
		m.followedTo = 0
	}
	m.bootedOn, m.since, m.pastGone = rev, 0, r.pastFrom > m.followedTo
	m.joinedBack = m.joinedBack || r.wentBack && (m.followedTo <= r.to || m.checkpointRepeated(rev))
	keys := meta.KeysOf("cluster")
	m.forgotten = !slices.ContainsFunc(kvs, func(kv metastore.KV) bool { return kv.Key == keys.Node(m.ID) })
	for _, kv := range kvs {
		office := kv.Key == keys.Controller() || strings.HasPrefix(kv.Key, keys.Root()+"brokers/")
		if office && kv.CreateRevision > r.to && (m.since == 0 || kv.CreateRevision < m.since) {
			m.since = kv.CreateRevision
		}
	}
}

// forgetPast drops the store's history, as a compaction does.
func (c *Cluster) forgetPast() {
	_, rev, err := c.Store.Get(context.Background(), "")
	if err != nil {
		return
	}
	c.Store.Compact(rev)
	c.restores.pastFrom = rev
}
