package console

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vault"
)

// VaultList is what /api/v1/vault tells, oldest first.
type VaultList struct {
	Entries []vault.Entry `json:"entries"`
	Usage   vault.Usage   `json:"usage"`
}

func (s *Server) vaultList(r *http.Request) (any, error) {
	s.node.Mirrors().Returns().Recovery().EnterVault(r.Context())
	entries, err := s.node.Vault().List()
	if err != nil {
		return nil, err
	}
	if entries == nil {
		entries = []vault.Entry{}
	}
	return VaultList{Entries: entries, Usage: s.node.Vault().Usage()}, nil
}

// vaultError tells an entry that isn't there from a vault that can't be read.
func vaultError(err error) error {
	if errors.Is(err, vault.ErrNoEntry) || errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w (`tidemark vault list` shows the entries)", errNotFound, err)
	}
	return err
}

func (s *Server) vaultShow(r *http.Request) (any, error) {
	e, err := s.node.Vault().Show(r.PathValue("id"))
	return e, vaultError(err)
}

func (s *Server) vaultPurge(r *http.Request) (any, error) {
	id := r.PathValue("id")
	if r.URL.Query().Get("force") != "true" {
		if err := s.checkUnprotected(r.Context(), id); err != nil {
			return nil, err
		}
	}
	failure := s.node.Vault().Purge(id) // first, because a full disk can keep the metadata from changing
	if failure != nil && !errors.Is(failure, vault.ErrNoEntry) {
		return nil, vaultError(failure)
	}
	wasOwed, err := s.node.Mirrors().Returns().Recovery().Waive(r.Context(), id)
	if err != nil {
		return nil, err
	}
	if failure != nil && !wasOwed {
		return nil, vaultError(failure)
	}
	return struct{}{}, nil
}

// checkUnprotected fails unless this node has an entry, and its records are safe without it.
func (s *Server) checkUnprotected(ctx context.Context, id string) error {
	s.node.Mirrors().Returns().Recovery().EnterVault(ctx)
	entries, err := s.node.Vault().List() // unlike Show, it has the damaged ones
	at := slices.IndexFunc(entries, func(e vault.Entry) bool { return e.ID == id })
	switch {
	case err != nil:
		return err
	case at < 0:
		return vaultError(fmt.Errorf("%q: %w", id, vault.ErrNoEntry))
	case entries[at].IsProtected():
		return fmt.Errorf("%w: entry %s may be the only copy of its records; replay it, or delete it with force=true",
			errRefused, id)
	}
	return nil
}

// vaultReplayed notes a replay that whoever made it has found complete.
func (s *Server) vaultReplayed(r *http.Request, done vault.Replay) (any, error) {
	if done.Topic == "" || done.Partition < 0 {
		return nil, fmt.Errorf("%w: a replay needs a topic and a partition", errInput)
	}
	done.At = types.Millis(time.Now().UnixMilli())
	if err := s.node.Vault().NoteReplay(r.PathValue("id"), done); err != nil {
		return nil, vaultError(err)
	}
	s.node.Mirrors().Returns().Recovery().EnterVault(r.Context())
	return struct{}{}, nil
}

// vaultExport streams an entry as raw batches (?format=segments) or as one JSON record a line (?format=json).
func (s *Server) vaultExport(w http.ResponseWriter, r *http.Request) error {
	id, format := r.PathValue("id"), vault.Format(r.URL.Query().Get("format"))
	kind := map[vault.Format]string{vault.Segments: "application/octet-stream", vault.JSONLines: "application/jsonlines"}[format]
	if kind == "" {
		return fmt.Errorf("%w: format %q: want %s or %s", errInput, format, vault.Segments, vault.JSONLines)
	}
	if _, err := s.node.Vault().Show(id); err != nil {
		return vaultError(err)
	}
	w.Header().Set("Content-Type", kind)
	if err := s.node.Vault().Export(id, format, w); err != nil {
		// The answer has begun: only a broken connection can tell the client that it isn't whole.
		s.log.Warn("vault export ended early", "entry", id, "err", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}
