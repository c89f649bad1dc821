package remirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/storage/vault"
)

// After a return, a node has the returned records in its vault and mirrors them again. Where the disk cannot hold
// both, the entries that the return has verified at Kafka give way.

// leastFreeBytes is the free space below which they do.
const leastFreeBytes = 256 << 20

// isWholeAtKafka reports whether returns have written and verified all records of an entry that ends where the copy does.
func isWholeAtKafka(ret *meta.Return, t *meta.ReturnTopic, e vault.Entry) bool {
	if t.MayExpire {
		return false
	}
	if e.Cause != vault.CauseReturned { // it begins at the failover point
		return true
	}
	// A whole log can begin below Kafka's, unless a return has created that.
	return t.StartsOver() || slices.ContainsFunc(ret.Earlier, func(earlier meta.ReturnTopic) bool {
		return earlier.KafkaID == t.KafkaID && earlier.Recreates()
	})
}

// followsKafka reports whether a mirror is still going to copy a partition from the topic that was returned.
func followsKafka(image *meta.Image, mirror, topic string, partition int32) bool {
	e, exists := image.Mirror(mirror)
	if !exists || e.Record.Want == meta.WantStopped {
		return false
	}
	local, exists := image.TopicByName(topic)
	if !exists { // the return has deleted it, and the mirror creates it again
		return true
	}
	rec, _ := image.Partition(local.ID, partition)
	return rec == nil || !rec.Writable && !localstate.IsOrphaned(image, local.ID)
}

// protectAgain protects the verified entries whose records will not come back from Kafka, as after another failover.
func (svc *Service) protectAgain(unconfirmed []claim) error {
	image := svc.env.Node.Image()
	for i, c := range unconfirmed {
		if c.at.VerifiedBy == "" || followsKafka(image, c.at.VerifiedBy, c.Topic, c.Partition) {
			continue
		}
		if err := svc.unverify(c.entry, c.at); err != nil {
			return err
		}
		unconfirmed[i].at.VerifiedBy = ""
	}
	return nil
}

// makeRoom removes verified entries while the disk is nearly full, first those that have been mirrored again.
// changed reports that it may have protected others, so that claims must be listed again.
func (svc *Service) makeRoom(ctx context.Context) (changed bool, err error) {
	if !svc.lacksRoom() {
		return false, nil
	}
	entries, err := svc.env.Vault.List()
	if err != nil {
		return false, err
	}
	var mirrored []vault.Entry
	byMirror := map[string][]vault.Entry{}
	for _, e := range entries {
		switch {
		case e.State == vault.StateReplayed && e.IsVerified():
			mirrored = append(mirrored, e)
		case e.State == vault.StateVerified:
			byMirror[e.AtKafka.VerifiedBy] = append(byMirror[e.AtKafka.VerifiedBy], e)
		}
	}
	if err := svc.purgeForRoom(mirrored); err != nil || !svc.lacksRoom() {
		return false, err
	}
	for mirror, verified := range byMirror {
		held, failed := svc.stillAtKafka(ctx, mirror, verified)
		err = errors.Join(err, failed, svc.purgeForRoom(held))
	}
	return len(byMirror) > 0, err
}

func (svc *Service) lacksRoom() bool {
	free, err := svc.env.VaultWriter.FreeBytes()
	return err == nil && free < leastFreeBytes
}

// stillAtKafka returns the entries whose records Kafka still has, and protects those that it has lost or deleted.
// An error concerns only other entries than the returned ones.
func (svc *Service) stillAtKafka(ctx context.Context, mirror string, entries []vault.Entry) ([]vault.Entry, error) {
	var claims []claim
	for _, e := range entries {
		claims = append(claims, claimOf(e))
	}
	proofs, err := svc.askKafka(ctx, mirror, claims)
	image := svc.env.Node.Image()
	var held []vault.Entry
	for i, p := range proofs {
		c := claims[i]
		if p != proofHeld {
			err = errors.Join(err, svc.noteProof(c, p))
		} else if followsKafka(image, mirror, c.Topic, c.Partition) {
			held = append(held, entries[i])
		}
	}
	if i := slices.Index(proofs, proofPending); i >= 0 {
		err = errors.Join(err, fmt.Errorf("no leader at Kafka has confirmed the records of %s", claims[i].TopicPartition))
	}
	return held, err
}

// unverify protects an entry again, because Kafka may no longer have its records.
func (svc *Service) unverify(entry string, at vault.AtKafka) error {
	at.VerifiedBy = ""
	return svc.env.VaultWriter.NoteAtKafka(entry, at)
}

func (svc *Service) purgeForRoom(entries []vault.Entry) error {
	for _, e := range entries {
		if !svc.lacksRoom() {
			break
		}
		if err := svc.env.VaultWriter.Purge(e.ID); err != nil {
			return err
		}
		svc.env.Logger.Info("removed a vault entry to free disk space; its records are verified at Kafka",
			"entry", e.ID, "topic", e.Topic, "partition", e.Partition, "bytes", e.Bytes)
	}
	return nil
}
