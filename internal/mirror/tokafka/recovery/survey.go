package recovery

import (
	"cmp"
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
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
	for _, e := range entries {
		if e.Damaged != "" {
			contents.Damaged = append(contents.Damaged, e.ID)
			continue
		}
		facts := ledger.FactsOf(image, &e)
		c := fate.Copy{
			ID: e.ID, Replayed: e.IsReplayed(), HasReachedGroups: facts.Entry.HasReachedGroups,
			Record: fate.Describe(image, facts.Entry),
		}
		if e.AtKafka != nil {
			c.Replaces = e.AtKafka.Replaces
		}
		contents.Copies = append(contents.Copies, c)
		if !facts.IsEntered {
			facts.Record = c.Record
		}
		if t := svc.tallyOf(image, e, facts); t.Mirror != "" || facts.Record != nil && facts.Record.IsOpen() {
			contents.Tallies[e.ID] = t
		}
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

// incidentOf returns the mirror whose newest return has an entry in its incident, or "", and when the entry may be purged.
func incidentOf(image *meta.Image, f fate.Facts) (name string, purge fate.Removal) {
	for mirror := range image.Mirrors() {
		if f.Record != nil && f.Record.Mirror != mirror.ID {
			continue
		}
		f.Return = mirror.Record.Return
		if d := fate.Decide(f); d.IsOfIncident {
			name, purge = mirror.ID, d.Purge
		}
	}
	return name, purge
}

// tallyOf counts the records of one of this node's entries.
func (svc *Service) tallyOf(image *meta.Image, e vault.Entry, f fate.Facts) ledger.Tally {
	t := ledger.Tally{Partition: partitionOf(e), Records: e.DataRecords()}
	t.Mirror, t.Purge = incidentOf(image, f)
	isKept := f.Record != nil && f.Record.Kind == meta.LedgerKept && f.Record.IsOpen()
	for _, done := range e.Replays {
		written := min(done.Records, t.Records)
		if done.Topic == e.Topic && (done.Delivered || !isKept) && written >= t.Written {
			t.Written, t.Overtaken, t.Unchecked = written, done.Overtaken, done.Unchecked
		}
	}
	return t
}
