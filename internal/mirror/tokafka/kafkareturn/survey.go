package kafkareturn

import (
	"cmp"
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// surveyVault describes this node's vault for the ledger.
func (svc *Service) surveyVault(image *meta.Image) (contents ledger.Contents, err error) {
	entries, err := svc.env.Vault.List()
	if err != nil {
		return contents, err
	}
	if err := svc.markLost(image, entries); err != nil { // the status must name them even if the disk is full
		svc.env.Logger.Warn("cannot mark the vault entries of records that Kafka has lost", "err", err)
	}
	svc.reads.keepOnly(entries)
	svc.noticeConsistent(entries)
	if err := errors.Join(svc.markFoundAtKafka(image, entries), svc.markDelivered(image, entries)); err != nil {
		svc.env.Logger.Warn("cannot mark the vault entries that have been delivered", "err", err)
	}
	contents.Tallies = map[string]ledger.Tally{}
	described := map[string]*meta.LedgerRecord{}
	for mirror := range image.Mirrors() {
		svc.describeReturn(mirror.Record, entries, described)
		describeRestore(mirror.Record, entries, described)
		describeDeletedTopics(mirror.Record, entries, described)
	}
	for _, e := range entries {
		if e.Damaged != "" {
			contents.Damaged = append(contents.Damaged, e.ID)
			continue
		}
		record := cmp.Or(described[e.ID], describeLostMirrored(image, e), describeConsistent(image, e))
		if record != nil && e.Hidden > 0 && e.DataRecords() == 0 && e.DamagedBytes == 0 { // no application misses those
			record.State = meta.LedgerDelivered
		}
		if t, found := svc.tallyOf(image, e, record); found {
			contents.Tallies[e.ID] = t
		}
		contents.Copies = append(contents.Copies, fate.Copy{ID: e.ID, Replayed: e.IsReplayed(), Record: record})
	}
	return contents, nil
}

// markDelivered records a replay for entries that were delivered from another copy, so the ledger can forget them.
func (svc *Service) markDelivered(image *meta.Image, entries []vault.Entry) (err error) {
	for _, e := range entries {
		if stored, found := image.LedgerEntry(e.ID); found && !e.IsReplayed() && fate.IsWhollyReplayed(stored.Record) {
			done := vault.Replay{Topic: e.Topic, Partition: e.Partition, Records: e.DataRecords(), At: svc.env.Node.Now()}
			err = errors.Join(err, svc.env.VaultWriter.NoteReplay(e.ID, done))
		}
	}
	return err
}

// describeReturn adds the entries that a mirror's newest return accounts for.
func (svc *Service) describeReturn(rec *meta.MirrorRecord, entries []vault.Entry, described map[string]*meta.LedgerRecord) {
	ret := rec.Return
	if ret == nil {
		return
	}
	add := func(kind string, t savedTail) *meta.LedgerRecord {
		r := t.record(rec.Name, kind)
		r.Return = ret.ID
		isRemoved := kind == meta.LedgerTail && ret.Phase == meta.ReturnAborted && (ret.Prepared || t.Truncated)
		r.Pending = ret.Phase != meta.ReturnDone && kind != meta.LedgerDisplaced && t.Carried == nil && !isRemoved
		described[t.Entry] = r
		return r
	}
	for _, t := range svc.skippedTails(ret, entries) {
		add(meta.LedgerSkipped, t)
	}
	for _, t := range tailsOf(rec, entries) {
		switch {
		case t.Damaged:
		case t.Lost && described[t.Entry] != nil: // the replay for the groups that have skipped it includes what is lost
		case t.Displaced:
			add(meta.LedgerDisplaced, t)
		default:
			r := add(meta.LedgerTail, t)
			r.Replay = adviceFor(ret, t)
			r.Replay.Divergences = nil
			if t.Carried == nil { // the return's plan has them once for all partitions
				r.Replay.Rewritten, r.Replay.Own = nil, nil
			}
		}
	}
}

// describeRestore adds the entries of the newest restore that has replaced topics.
func describeRestore(rec *meta.MirrorRecord, entries []vault.Entry, described map[string]*meta.LedgerRecord) {
	if rec.SourceRestore == nil {
		return
	}
	topics := replacedByName(rec.SourceRestore.ToSource.Replaced)
	for _, e := range entries {
		t := topics[e.Topic]
		if !planrecord.Has(t.Entries, e.ID) {
			continue
		}
		removed := describeRemoved(t, e)
		r := removed.record(rec.Name, meta.LedgerRemoved)
		r.Successor, r.Start = removed.Successor, removed.Start
		r.Replay = meta.TailReplay{Scope: t.Replay.Scope, Older: t.Replay.Older}
		described[e.ID] = r
	}
}

// isMarkedLost reports whether markLost has marked an entry.
func isMarkedLost(e vault.Entry) bool {
	return e.Cause == log.CauseDivergence && e.AtKafka != nil && e.AtKafka.Lost
}

// markLost records which entries have records that Kafka has lost, including a follower's copy of one, because a replay
// needs to know that after the partition has changed. It updates them in the list.
func (svc *Service) markLost(image *meta.Image, entries []vault.Entry) (err error) {
	for i, e := range entries {
		if e.Cause != log.CauseDivergence || e.AtKafka != nil || e.IsReplayed() {
			continue
		}
		_, isInLedger := image.LedgerEntry(e.ID)
		if !isInLedger && !ledger.FollowsLoss(image, &e) {
			continue
		}
		at := vault.AtKafka{TopicID: e.TopicID, MayExpire: true, Lost: true, KeptTo: e.From}
		if rec, _ := image.Partition(e.TopicID, e.Partition); rec != nil && rec.Mirror != nil {
			at.TopicID = cmp.Or(rec.Mirror.SourceTopicID, e.TopicID)
		}
		entries[i].AtKafka = &at
		err = errors.Join(err, svc.env.VaultWriter.NoteAtKafka(e.ID, at))
	}
	return err
}

// describeLostMirrored returns nil unless an entry has records that Kafka has lost, and has not been replayed.
func describeLostMirrored(image *meta.Image, e vault.Entry) *meta.LedgerRecord {
	if e.IsReplayed() || !isMarkedLost(e) && !ledger.FollowsLoss(image, &e) {
		return nil
	}
	rec, _ := image.Partition(e.TopicID, e.Partition)
	if rec == nil || rec.Mirror == nil {
		return nil
	}
	return &meta.LedgerRecord{
		Mirror: rec.Mirror.Name, Kind: meta.LedgerLost, State: meta.LedgerOwed,
		Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records, TopicID: e.TopicID, SavedAt: e.At,
	}
}
