package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/revocation"
)

// UserCredential is a SCRAM credential as Kafka stores it. Kafka's own API cannot carry one:
// it takes a salted password, which cannot be recovered from these keys.
type UserCredential struct {
	User       string `json:"user"`
	Mechanism  string `json:"mechanism"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"storedKey"`
	ServerKey  []byte `json:"serverKey"`
	Iterations int32  `json:"iterations"`
	// Password is optional, and is not stored. A standby rejects the import if its source knows the user by another one.
	Password string `json:"password,omitempty"`
}

// UserImport is the body of POST /api/v1/users/import.
type UserImport struct {
	Credentials []UserCredential `json:"credentials"`
	Replace     bool             `json:"replace,omitempty"`
	DryRun      bool             `json:"dryRun,omitempty"`
	// FromPasswords is set if the credentials were made from passwords. Otherwise they are the source's own,
	// and a standby removes those that its source no longer has.
	FromPasswords bool `json:"fromPasswords,omitempty"`
}

// ImportedUser is the outcome for one credential.
type ImportedUser struct {
	User      string `json:"user"`
	Mechanism string `json:"mechanism"`
	// Result is added, replaced, unchanged, or kept if another credential exists and stays.
	Result string `json:"result"`
	// Confirmed is set if the source has accepted the password.
	Confirmed bool `json:"confirmed,omitempty"`
}

// ImportedUsers is the response to a UserImport.
type ImportedUsers struct {
	Users []ImportedUser `json:"users"`
}

// These keep an import within the size limits of a metadata transaction and of a request.
const (
	credentialsPerTransaction = 50
	credentialsPerRequest     = 500
)

func (s *Server) userImport(w http.ResponseWriter, r *http.Request) error {
	var req UserImport
	if err := readJSON(r, &req); err != nil {
		return err
	}
	image, seen := s.node.Image(), map[meta.ScramID]bool{}
	out := ImportedUsers{Users: []ImportedUser{}}
	isValid, err := s.tryPasswords(r.Context(), req.Credentials)
	if err != nil {
		return err
	}
	var writes []meta.ScramRecord
	for _, c := range req.Credentials {
		rec := meta.ScramRecord{User: c.User, Mechanism: c.Mechanism, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}
		if err := rec.Check(); err != nil {
			return fmt.Errorf("%w: user %q: %w", errInput, c.User, err)
		}
		if seen[rec.ID()] {
			return fmt.Errorf("%w: user %q has two %s credentials", errInput, c.User, c.Mechanism)
		}
		seen[rec.ID()] = true
		if !req.FromPasswords {
			rec.Origin = revocation.OriginOfImport(image, &rec)
		}
		result := "kept"
		switch old, exists := image.Scram(rec.ID()); {
		case !exists:
			result, writes = "added", append(writes, rec)
		case old.Record.Equal(&rec):
			result = "unchanged"
		case req.Replace:
			result, writes = "replaced", append(writes, rec)
		}
		out.Users = append(out.Users, ImportedUser{c.User, c.Mechanism, result, isValid[c.User]})
	}
	if req.DryRun {
		return answer(w, out)
	}
	for chunk := range slices.Chunk(writes, credentialsPerTransaction) {
		if err := s.node.SetCredentials(r.Context(), chunk); err != nil {
			return fmt.Errorf("the import stopped at user %q; run it again: %w", chunk[0].User, err)
		}
		for _, rec := range chunk {
			s.log.Info("credential imported", "user", rec.User, "mechanism", rec.Mechanism)
		}
	}
	return answer(w, out)
}

// tryPasswords returns the users whose passwords the source accepts, and fails if it rejects any.
func (s *Server) tryPasswords(ctx context.Context, credentials []UserCredential) (map[string]bool, error) {
	passwords := map[string]string{}
	for _, c := range credentials {
		if c.Password != "" {
			passwords[c.User] = c.Password
		}
	}
	if len(passwords) == 0 {
		return nil, nil
	}
	isValid := s.node.Mirrors().TryPasswords(ctx, passwords)
	replaced := slices.DeleteFunc(slices.Sorted(maps.Keys(isValid)), func(user string) bool { return isValid[user] })
	if len(replaced) > 0 {
		return nil, fmt.Errorf("%w: the source rejects the passwords of these users, so correct them or leave them out: %s",
			errInput, phrase.Names(replaced))
	}
	return isValid, nil
}

// ImportUsers stores credentials, in several requests if there are many.
func (c *Client) ImportUsers(ctx context.Context, req UserImport) (all ImportedUsers, err error) {
	for chunk := range slices.Chunk(req.Credentials, credentialsPerRequest) {
		var part ImportedUsers
		some := req
		some.Credentials = chunk
		if err := c.call(ctx, http.MethodPost, "/api/v1/users/import", some, &part); err != nil {
			return all, err
		}
		all.Users = append(all.Users, part.Users...)
	}
	return all, nil
}
