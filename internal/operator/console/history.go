package console

import (
	"context"
	"net/http"
	"net/url"

	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
)

func (s *Server) historyRoutes() []route {
	return []route{
		{"GET", "/api/v1/mirrors/{name}/restores", s.mirrorRestorable},
		{"POST", "/api/v1/mirrors/{name}/restores", s.mirrorRestore},
		{"DELETE", "/api/v1/mirrors/{name}/restores", s.mirrorDiscard},
		{"POST", "/api/v1/mirrors/{name}/purge-history", s.mirrorPurgeHistory},
		{"GET", "/api/v1/archive", s.archiveCheck},
		{"POST", rebuildPath, s.archiveRebuild},
	}
}

func (s *Server) mirrorRestorable(w http.ResponseWriter, r *http.Request) error {
	h, err := s.node.Mirrors().Restores().SettledHistory(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return answer(w, h)
}

func (s *Server) mirrorRestore(w http.ResponseWriter, r *http.Request) error {
	var req status.RestoreRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	done, err := s.node.Mirrors().Restores().Restore(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return err
	}
	done.Findings = briefing.Restore(done)
	return answer(w, done)
}

func (s *Server) mirrorDiscard(w http.ResponseWriter, r *http.Request) error {
	lines, err := s.node.Mirrors().Restores().Discard(context.WithoutCancel(r.Context()), r.PathValue("name"), r.URL.Query().Get("prefix"), isDryRun(r))
	if err != nil {
		return err
	}
	return answer(w, Done{Message: lines})
}

func (s *Server) mirrorPurgeHistory(w http.ResponseWriter, r *http.Request) error {
	var req status.PurgeRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	lines, err := s.node.Mirrors().Restores().Purge(context.WithoutCancel(r.Context()), r.PathValue("name"), req)
	if err != nil {
		return err
	}
	return answer(w, Done{Message: lines})
}

// MirrorHistory reports what a mirror can restore.
func (c *Client) MirrorHistory(ctx context.Context, name string) (h status.History, err error) {
	err = c.call(ctx, http.MethodGet, mirrorPath(name, "/restores"), nil, &h)
	return h, err
}

// Restore creates a copy of topics as they were at an earlier time.
func (c *Client) Restore(ctx context.Context, name string, r status.RestoreRequest) (done status.Restore, err error) {
	err = c.call(ctx, http.MethodPost, mirrorPath(name, "/restores"), r, &done)
	return done, err
}

// DiscardRestore deletes the topics that were restored under a prefix.
func (c *Client) DiscardRestore(ctx context.Context, name, prefix string, dryRun bool) (d Done, err error) {
	query := url.Values{"prefix": {prefix}}
	if dryRun {
		query.Set("dryRun", "true")
	}
	err = c.call(ctx, http.MethodDelete, mirrorPath(name, "/restores?"+query.Encode()), nil, &d)
	return d, err
}

// PurgeHistory erases a topic's history.
func (c *Client) PurgeHistory(ctx context.Context, name string, r status.PurgeRequest) (d Done, err error) {
	err = c.call(ctx, http.MethodPost, mirrorPath(name, "/purge-history"), r, &d)
	return d, err
}
