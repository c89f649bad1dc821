// Package revocation decides which SCRAM credentials of a standby its source has revoked.
//
// Kafka discloses no keys, but it lists its users, and it sends a user's salt before it asks for a proof. A new
// password gets a new salt. Each credential here therefore records the source's salts at the time it was set
// (meta.ScramOrigin), and is revoked when one of them changes or disappears.
package revocation

import (
	"bytes"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
)

// Reading is the salt of one of the source's credentials.
type Reading struct {
	Salt []byte
	// Revision is that of the standby's metadata before the salt was read. The salt says nothing about a credential
	// that was set later, whose password may be newer.
	Revision meta.Revision
}

// Source is what is known of a source's credentials.
type Source struct {
	Mirror, ClusterID string
	// Listed has all of them.
	Listed map[meta.ScramID]bool
	// Offered are the mechanisms whose salts can be read.
	Offered  []string
	Readings map[meta.ScramID]Reading
	// ExportsKeys is set if the mirror can copy the credentials themselves.
	ExportsKeys bool
	// StandsFor has the salts in the origins of a Tidemark source's credentials. After a failback, they show which of
	// this cluster's passwords it had been given, and has not changed.
	StandsFor map[meta.ScramID][]byte
}

// State says what the source has done to a credential.
type State int

// The states of a credential.
const (
	Valid State = iota
	Deleted
	Changed
)

// Finding is the result for one credential that stands for one of the source's.
type Finding struct {
	Entry *meta.Scram
	State State
	// Origin is set if a valid credential needs a new one.
	Origin *meta.ScramOrigin
	// SharesSalt is set if several users have its salt. Strimzi gives one salt to all, keeps it when a password
	// changes, and replaces it whenever it restarts, so such a salt says nothing.
	SharesSalt bool
}

// Followed lists the source's credentials whose fate one of the standby shares. That is the one for the same
// mechanism. If the source has none, or hides its salt, the user's other one stands in.
func (s *Source) Followed(id meta.ScramID) []meta.ScramID {
	if s.Listed[id] && slices.Contains(s.Offered, id.Mechanism) {
		return []meta.ScramID{id}
	}
	both := []meta.ScramID{{User: id.User, Mechanism: meta.ScramSHA256}, {User: id.User, Mechanism: meta.ScramSHA512}}
	return slices.DeleteFunc(both, func(id meta.ScramID) bool { return !s.Listed[id] })
}

// Candidates returns the credentials that do not belong to another mirror's source.
func (s *Source) Candidates(image *meta.Image) (list []*meta.Scram) {
	others := map[string]bool{}
	for m := range image.Mirrors() {
		others[m.Record.SourceClusterID] = m.Record.SourceClusterID != s.ClusterID && m.Record.Want != meta.WantStopped
	}
	for e := range image.Scrams() {
		isElsewhere := e.Record.Origin != nil && others[e.Record.Origin.ClusterID]
		if e.Record.Mirror == s.Mirror || e.Record.Mirror == "" && !isElsewhere {
			list = append(list, e)
		}
	}
	return list
}

// Compare returns a finding for each candidate whose user the source has, or had.
func (s *Source) Compare(candidates []*meta.Scram) (findings []Finding) {
	shared, hasChanged := s.sharedSalts(candidates), map[string]bool{}
	for _, e := range candidates {
		hasChanged[e.ID.User] = hasChanged[e.ID.User] || s.stateOf(e, shared) == Changed
	}
	for _, e := range candidates {
		known, next := s.knownSalts(e.Record), map[string][]byte{}
		f := Finding{Entry: e, State: s.stateOf(e, shared)}
		if len(known) > 0 && hasChanged[e.ID.User] && !slices.Contains(s.Offered, e.ID.Mechanism) {
			f.State = Changed // its own salt is hidden
		}
		for _, id := range s.Followed(e.ID) {
			salt := s.saltSince(id, e)
			if salt == nil {
				salt = known[id.Mechanism]
			}
			next[id.Mechanism], f.SharesSalt = salt, f.SharesSalt || shared[string(salt)]
		}
		if f.State == Valid && e.Record.Mirror == "" && !maps.EqualFunc(known, next, bytes.Equal) {
			f.Origin = &meta.ScramOrigin{ClusterID: s.ClusterID, Salts: next}
		}
		if len(known)+len(next) > 0 {
			findings = append(findings, f)
		}
	}
	return findings
}

func (s *Source) stateOf(e *meta.Scram, shared map[string]bool) State {
	state := Valid
	for mechanism, before := range s.knownSalts(e.Record) {
		id := meta.ScramID{User: e.ID.User, Mechanism: mechanism}
		if !s.Listed[id] {
			return Deleted
		}
		now := s.saltSince(id, e)
		isNew := len(before) > 0 && now != nil && !bytes.Equal(before, now) && !bytes.Equal(before, s.StandsFor[id])
		if isNew && !shared[string(before)] && !shared[string(now)] {
			state = Changed
		}
	}
	if state == Changed && e.Record.Mirror != "" && s.ExportsKeys {
		return Valid // the new keys replace it
	}
	return state
}

// knownSalts returns the source's salts that a credential stands for, by mechanism.
func (s *Source) knownSalts(rec *meta.ScramRecord) map[string][]byte {
	switch {
	case rec.Mirror != "":
		return map[string][]byte{rec.Mechanism: rec.Salt}
	case rec.Origin != nil && rec.Origin.ClusterID == s.ClusterID:
		return rec.Origin.Salts
	}
	return nil
}

// saltSince returns one of the source's salts if it was read after a credential was last written, or else nil.
func (s *Source) saltSince(id meta.ScramID, e *meta.Scram) []byte {
	if r := s.Readings[id]; r.Revision >= e.ModRevision {
		return r.Salt
	}
	return nil
}

// sharedSalts finds the salts that several of the source's users have or had.
func (s *Source) sharedSalts(candidates []*meta.Scram) map[string]bool {
	users, shared := map[string]string{}, map[string]bool{}
	see := func(user string, salt []byte) {
		if first, seen := users[string(salt)]; seen && first != user && len(salt) > 0 {
			shared[string(salt)] = true
		}
		users[string(salt)] = user
	}
	for id, r := range s.Readings {
		see(id.User, r.Salt)
	}
	for _, e := range candidates {
		for _, salt := range s.knownSalts(e.Record) {
			see(e.ID.User, salt)
		}
	}
	return shared
}

// OwnSalt returns the origin of a credential that a source is known to have had, with the same salt.
func OwnSalt(clusterID string, rec *meta.ScramRecord) *meta.ScramOrigin {
	return &meta.ScramOrigin{ClusterID: clusterID, Salts: map[string][]byte{rec.Mechanism: rec.Salt}}
}

// OriginOfImport returns the origin of a credential from Kafka's own files, which has the source's salt. It is nil
// unless the cluster is the standby of exactly one source.
func OriginOfImport(image *meta.Image, rec *meta.ScramRecord) *meta.ScramOrigin {
	sources := map[string]bool{}
	origin := OwnSalt("", rec)
	for m := range image.Mirrors() {
		if m.Record.Want != meta.WantStopped {
			sources[m.Record.SourceClusterID], origin.ClusterID = true, m.Record.SourceClusterID
		}
	}
	if len(sources) != 1 || origin.ClusterID == "" {
		return nil
	}
	return origin
}
