package metasync

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/revocation"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/follow/salts"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// revocations is the state with which the SCRAM sync follows deleted users and changed passwords.
type revocations struct {
	salts salts.Reader
	// notes are those of the last round.
	notes atomic.Pointer[[]verdict.Note]
}

// userListing is what one round has read from the source. keys is nil unless the source exports them.
type userListing struct {
	// image precedes the reading.
	image *meta.Image
	users []source.ScramUser
	keys  []wire.ScramCredential
}

var scramMechanisms = map[int8]string{1: meta.ScramSHA256, 2: meta.ScramSHA512}

func (syncer *Syncer) sourceOf(l userListing) *revocation.Source {
	s := &revocation.Source{Mirror: syncer.link.Name, ExportsKeys: l.keys != nil,
		Listed: map[meta.ScramID]bool{}, StandsFor: map[meta.ScramID][]byte{}}
	if e, ok := l.image.Mirror(s.Mirror); ok {
		s.ClusterID = e.Record.SourceClusterID
	}
	for _, u := range l.users {
		id := meta.ScramID{User: u.User, Mechanism: scramMechanisms[u.Mechanism]}
		s.Listed[id], s.StandsFor[id] = true, u.StandsFor
	}
	if !s.ExportsKeys {
		return s
	}
	s.Offered, s.Readings = slices.Collect(maps.Values(scramMechanisms)), map[meta.ScramID]revocation.Reading{}
	for _, k := range l.keys {
		id := meta.ScramID{User: k.User, Mechanism: k.Mechanism}
		s.Listed[id], s.Readings[id] = true, revocation.Reading{Salt: k.Salt, Revision: l.image.Revision()}
	}
	return s
}

// readSalts adds the source's salts to s. It returns the reason for each user whose salt cannot be read.
func (syncer *Syncer) readSalts(
	ctx context.Context, src securitySource, s *revocation.Source, candidates []*meta.Scram, revision meta.Revision,
) (unread map[string]string, err error) {
	var mechanisms []string
	for _, e := range candidates {
		for _, id := range s.Followed(e.ID) {
			mechanisms = append(mechanisms, id.Mechanism)
		}
	}
	broker, err := src.SaltBroker(ctx, mechanisms)
	if err != nil {
		return nil, err
	}
	s.Offered, unread = broker.Mechanisms, map[string]string{}
	wanted := map[meta.ScramID]meta.Revision{}
	for _, e := range candidates {
		followed := s.Followed(e.ID)
		readable := slices.DeleteFunc(slices.Clone(followed), func(id meta.ScramID) bool {
			return !slices.Contains(s.Offered, id.Mechanism)
		})
		if len(followed) > 0 && len(readable) == 0 {
			unread[e.ID.User] = "the mirror finds no listener of the source that offers " + followed[0].Mechanism +
				" and is as secure as its own"
		}
		for _, id := range readable {
			wanted[id] = max(wanted[id], e.ModRevision)
		}
	}
	result := syncer.revocations.salts.Read(ctx, broker, wanted, revision)
	for id, err := range result.Failed {
		unread[id.User] = err.Error()
	}
	s.Readings = result.Readings
	return unread, ctx.Err()
}

// revokeCredentials removes the credentials that the source has deleted or given another password.
// Only the node that writes reads salts.
func (syncer *Syncer) revokeCredentials(ctx context.Context, src securitySource, l userListing) (err error) {
	s, writes := syncer.sourceOf(l), syncer.writesSecurity(l.image)
	if s.ClusterID == "" {
		return errElsewhere
	}
	candidates := s.Candidates(l.image)
	var unread map[string]string
	if writes && !s.ExportsKeys {
		if unread, err = syncer.readSalts(ctx, src, s, candidates, l.image.Revision()); err != nil {
			return err
		}
	}
	findings := s.Compare(candidates)
	notes := revocationNotes(syncer.link.Config, findings, unread)
	syncer.revocations.notes.Store(&notes)
	revoked, err := syncer.unheld(ctx, findings)
	switch {
	case err != nil:
		return err
	case !writes && len(revoked) > 0:
		return errElsewhere
	case !writes:
		return nil
	}
	return errors.Join(syncer.removeCredentials(ctx, revoked), syncer.recordOrigins(ctx, l.image, findings))
}

// unheld returns the revoked credentials, without the nodes' own and those that the source appears to have lost.
func (syncer *Syncer) unheld(ctx context.Context, findings []revocation.Finding) ([]revocation.Finding, error) {
	listing := sourceloss.Listing{AreRights: true}
	var revoked []revocation.Finding
	for _, f := range findings {
		id := f.Entry.ID
		if isNodesOwn(syncer.link.Config, f.Entry) {
			continue
		}
		isMirrors := "User:"+id.User == syncer.link.Client.Config().Principal()
		listing.Add(credentialName(id), id.User, f.State == revocation.Valid, isMirrors)
		if f.State != revocation.Valid {
			revoked = append(revoked, f)
		}
	}
	keep, err := syncer.hold(ctx, userRemovals, listing)
	return slices.DeleteFunc(revoked, func(f revocation.Finding) bool { return keep[credentialName(f.Entry.ID)] }), err
}

// isNodesOwn reports whether the nodes authenticate to each other with a credential, so that its removal would
// stop replication.
func isNodesOwn(node *config.Broker, e *meta.Scram) bool {
	return e.Record.Mirror == "" && node.AuthenticatesAs(e.ID.User)
}

// changeUnmodified changes the credentials that nobody has written since they were compared, and returns them.
func (syncer *Syncer) changeUnmodified(
	ctx context.Context, findings []revocation.Finding, add func(*control.CredentialChange, revocation.Finding),
) (done []revocation.Finding, err error) {
	for chunk := range slices.Chunk(findings, control.CredentialsPerPlan) {
		var included []revocation.Finding
		err := syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			var change control.CredentialChange
			included = nil
			for _, f := range chunk {
				if now, ok := image.Scram(f.Entry.ID); ok && now.ModRevision == f.Entry.ModRevision {
					add(&change, f)
					included = append(included, f)
				}
			}
			if len(included) == 0 {
				return nil, nil
			}
			plan, err := control.ChangeCredentials(image, change, syncer.link.Node.Me())
			return []meta.Plan{plan}, err
		})
		if err != nil {
			return done, err
		}
		done = append(done, included...)
	}
	return done, nil
}

func (syncer *Syncer) removeCredentials(ctx context.Context, revoked []revocation.Finding) error {
	done, err := syncer.changeUnmodified(ctx, revoked, func(c *control.CredentialChange, f revocation.Finding) {
		c.Delete = append(c.Delete, f.Entry.ID)
	})
	for _, f := range done {
		item := credentialName(f.Entry.ID)
		if f.State == revocation.Changed {
			item += ", because the source has set its password again"
		}
		syncer.removed(userRemovals, "", item)
	}
	return err
}

func (syncer *Syncer) recordOrigins(ctx context.Context, image *meta.Image, findings []revocation.Finding) error {
	findings = slices.DeleteFunc(slices.Clone(findings), func(f revocation.Finding) bool { return f.Origin == nil })
	_, err := syncer.changeUnmodified(ctx, findings, func(c *control.CredentialChange, f revocation.Finding) {
		rec := *f.Entry.Record
		rec.Origin = f.Origin
		c.Set = append(c.Set, rec)
	})
	return err
}
