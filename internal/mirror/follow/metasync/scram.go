package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// credentialsPerPlan bounds the credentials of one transaction.
const credentialsPerPlan = 50

// namesTold bounds the users that a sentence names.
const namesTold = 20

// SyncScram copies the credentials of the source's users, where the source gives
// them: a Tidemark source does, to whom its ACLs allow it. Kafka tells names alone
// (KIP-554): then it is said who could not log in here after a failover.
func (syncer *Syncer) syncScram(ctx context.Context, src securitySource) (string, error) {
	users, err := src.ScramUsers(ctx)
	if errors.Is(err, source.ErrTooOld) {
		note := noUserListing(syncer.link.Client.Config())
		syncer.link.Health.Note(host.SyncScram, []verdict.Note{note})
		return note.Detail, nil
	}
	if err != nil {
		syncer.noteUnlisted(host.SyncScram, verdict.Users, "SCRAM users", err)
		return "", err
	}
	keys, refused := src.ScramKeys(ctx)
	if refused == nil && keys != nil {
		if err := syncer.copyCredentials(ctx, keys); err != nil {
			return "", err
		}
	}
	detail := syncer.compareUsers(users)
	if refused != nil {
		return detail, fmt.Errorf("the source does not export its SCRAM credentials: %w", refused)
	}
	return detail, nil
}

// RecheckUsers compares the two clusters' users now. It copies and removes nothing, and leaves errors to the sync.
func (syncer *Syncer) RecheckUsers(ctx context.Context) {
	src, ok := syncer.link.Client.(securitySource)
	down, met := syncer.link.Health.Last(host.SyncMetadata)
	if !ok || !met || down != "" || syncer.link.Settings().ScramSyncMs < 0 {
		return
	}
	users, err := src.ScramUsers(ctx)
	if err == nil {
		syncer.compareUsers(users)
	}
}

// compareUsers updates the readiness notes about the source's users, and returns a summary.
func (syncer *Syncer) compareUsers(users []source.ScramUser) string {
	image := syncer.link.Node.Image()
	mechanisms := map[int8]string{1: meta.ScramSHA256, 2: meta.ScramSHA512}
	var missing []string
	copied, own := 0, 0
	for _, u := range users {
		e, ok := image.Scram(meta.ScramID{User: u.User, Mechanism: mechanisms[u.Mechanism]})
		switch {
		case !ok:
			missing = append(missing, fmt.Sprintf("%s (%s)", u.User, mechanisms[u.Mechanism]))
		case e.Record.Mirror == syncer.link.Name:
			copied++
		default:
			own++
		}
	}
	onlyHere := usersOnlyHere(image, users, config.Principals(syncer.link.Config.Security.SuperUsersText))
	syncer.link.Health.Note(host.SyncScram, userNotes(syncer.link.Client.Config(), len(users), missing, onlyHere))
	detail := fmt.Sprintf("%d copied, %d set here", copied, own)
	if len(missing) > 0 {
		slices.Sort(missing)
		more := ""
		if len(missing) > namesTold {
			more = fmt.Sprintf(" and %d more", len(missing)-namesTold)
		}
		detail += fmt.Sprintf(", %d without a password here: %s%s; set them here (kafka-configs --alter --entity-type users)",
			len(missing), strings.Join(missing[:min(len(missing), namesTold)], ", "), more)
	}
	return detail
}

// copyCredentials writes the source's credentials, and removes the copied ones that it has deleted.
func (syncer *Syncer) copyCredentials(ctx context.Context, keys []wire.ScramCredential) error {
	image := syncer.link.Node.Image()
	wanted := make(map[meta.ScramID]bool, len(keys))
	var set []meta.ScramRecord
	var faults []error
	for _, k := range keys {
		rec := meta.ScramRecord{User: k.User, Mechanism: k.Mechanism, Salt: k.Salt, StoredKey: k.StoredKey, ServerKey: k.ServerKey,
			Iterations: k.Iterations, Mirror: syncer.link.Name}
		wanted[rec.ID()] = true
		if err := rec.Check(); err != nil {
			faults = append(faults, fmt.Errorf("the source's credential of user %q: %w", k.User, err))
			continue
		}
		if old, ok := image.ScramEntry(rec.ID()); !ok || old.Record != nil && old.Record.Mirror == syncer.link.Name && !old.Record.Equal(&rec) {
			set = append(set, rec)
		}
	}
	var gone []meta.ScramID
	var listing sourceloss.Listing
	for e := range image.Scrams() {
		if e.Record.Mirror != syncer.link.Name {
			continue
		}
		listing.Add(credentialName(e.ID), e.ID.User, wanted[e.ID], "User:"+e.ID.User == syncer.link.Client.Config().Principal())
		if !wanted[e.ID] {
			gone = append(gone, e.ID)
		}
	}
	keep, err := syncer.hold(ctx, userRemovals, listing)
	if err != nil {
		return err
	}
	gone = slices.DeleteFunc(gone, func(id meta.ScramID) bool { return keep[credentialName(id)] })
	if len(set)+len(gone) > 0 {
		if !syncer.writesSecurity(image) {
			return errElsewhere
		}
		if err := syncer.writeCredentials(ctx, set, gone); err != nil {
			return err
		}
		syncer.link.Logger.Info("SCRAM credentials copied from the source", "mirror", syncer.link.Name, "set", len(set), "deleted", len(gone))
	}
	return errors.Join(faults...)
}

func credentialName(id meta.ScramID) string { return id.User + " (" + id.Mechanism + ")" }

func (syncer *Syncer) writeCredentials(ctx context.Context, set []meta.ScramRecord, gone []meta.ScramID) error {
	write := func(c control.CredentialChange) error {
		return syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			plan, err := control.ChangeCredentials(image, c, syncer.link.Node.Me())
			return []meta.Plan{plan}, err
		})
	}
	for chunk := range slices.Chunk(gone, credentialsPerPlan) {
		err := write(control.CredentialChange{Delete: chunk, Mirror: syncer.link.Name})
		if errors.Is(err, control.ErrUnknownCredential) {
			continue // one was deleted here meanwhile; the next round removes the others
		}
		if err != nil {
			return err
		}
		for _, id := range chunk {
			syncer.removed(userRemovals, "", credentialName(id))
		}
	}
	for chunk := range slices.Chunk(set, credentialsPerPlan) {
		if err := write(control.CredentialChange{Set: chunk, Mirror: syncer.link.Name}); err != nil {
			return err
		}
	}
	return nil
}
