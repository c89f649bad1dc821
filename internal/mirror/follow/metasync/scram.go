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
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// namesTold bounds the users that a sentence names.
const namesTold = 20

// errNoExport ends a round that has done all but copy credentials.
var errNoExport = errors.New("the source does not export its SCRAM credentials")

// SyncScram copies the credentials of the source's users, where the source gives
// them: a Tidemark source does, to whom its ACLs allow it. Kafka tells names alone
// (KIP-554): then it is said who could not log in here after a failover.
// In both cases it removes the credentials that the source has revoked.
func (syncer *Syncer) syncScram(ctx context.Context, src securitySource) (string, error) {
	image := syncer.link.Node.Image()
	users, err := src.ScramUsers(ctx)
	if errors.Is(err, source.ErrTooOld) {
		cfg := syncer.link.Client.Config()
		note, here := noUserListing(cfg), usersOnlyHere(image, nil, config.Principals(syncer.link.Config.Security.SuperUsersText))
		syncer.link.Health.Note(host.SyncScram, append([]verdict.Note{note}, unlistedUserNotes(cfg, here)...))
		return note.Detail, nil
	}
	if err != nil {
		syncer.noteUnlisted(host.SyncScram, verdict.Users, "SCRAM users", err)
		return "", err
	}
	keys, refused := src.ScramKeys(ctx)
	if refused != nil {
		keys = nil
	}
	if err := syncer.revokeCredentials(ctx, src, userListing{image: image, users: users, keys: keys}); err != nil {
		return syncer.compareUsers(users), err
	}
	if keys != nil {
		if err := syncer.copyCredentials(ctx, keys); err != nil {
			return "", err
		}
	}
	detail := syncer.compareUsers(users)
	if refused != nil {
		return detail, fmt.Errorf("%w: %w", errNoExport, refused)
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
	var missing []string
	copied, own := 0, 0
	for _, u := range users {
		e, ok := image.Scram(meta.ScramID{User: u.User, Mechanism: scramMechanisms[u.Mechanism]})
		switch {
		case !ok:
			missing = append(missing, fmt.Sprintf("%s (%s)", u.User, scramMechanisms[u.Mechanism]))
		case e.Record.Mirror == syncer.link.Name:
			copied++
		default:
			own++
		}
	}
	onlyHere := usersOnlyHere(image, users, config.Principals(syncer.link.Config.Security.SuperUsersText))
	notes := userNotes(syncer.link.Client.Config(), len(users), missing, onlyHere)
	if more := syncer.revocations.notes.Load(); more != nil {
		notes = append(notes, *more...)
	}
	syncer.link.Health.Note(host.SyncScram, notes)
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

// copyCredentials writes the source's new and changed credentials.
func (syncer *Syncer) copyCredentials(ctx context.Context, keys []wire.ScramCredential) error {
	image := syncer.link.Node.Image()
	var set []meta.ScramRecord
	var faults []error
	for _, k := range keys {
		rec := meta.ScramRecord{User: k.User, Mechanism: k.Mechanism, Salt: k.Salt, StoredKey: k.StoredKey, ServerKey: k.ServerKey,
			Iterations: k.Iterations, Mirror: syncer.link.Name}
		if err := rec.Check(); err != nil {
			faults = append(faults, fmt.Errorf("the source's credential of user %q: %w", k.User, err))
			continue
		}
		if old, ok := image.ScramEntry(rec.ID()); !ok || old.Record != nil && old.Record.Mirror == syncer.link.Name && !old.Record.Equal(&rec) {
			set = append(set, rec)
		}
	}
	if len(set) > 0 {
		if !syncer.writesSecurity(image) {
			return errElsewhere
		}
		if err := syncer.writeCredentials(ctx, set); err != nil {
			return err
		}
		syncer.link.Logger.Info("SCRAM credentials copied from the source", "mirror", syncer.link.Name, "set", len(set))
	}
	return errors.Join(faults...)
}

func credentialName(id meta.ScramID) string { return id.User + " (" + id.Mechanism + ")" }

func (syncer *Syncer) writeCredentials(ctx context.Context, set []meta.ScramRecord) error {
	for chunk := range slices.Chunk(set, control.CredentialsPerPlan) {
		err := syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			change := control.CredentialChange{Set: chunk, Mirror: syncer.link.Name}
			plan, err := control.ChangeCredentials(image, change, syncer.link.Node.Me())
			return []meta.Plan{plan}, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
