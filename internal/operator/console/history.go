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
		{"GET", "/api/v1/mirrors/{name}/restores", responding(s.mirrorRestorable)},
		{"POST", "/api/v1/mirrors/{name}/restores", withBody(s.mirrorRestore)},
		{"DELETE", "/api/v1/mirrors/{name}/restores", responding(s.mirrorDiscard)},
		{"POST", "/api/v1/mirrors/{name}/purge-history", withBody(s.mirrorPurgeHistory)},
		{"GET", "/api/v1/archive", responding(s.archiveCheck)},
		{"POST", rebuildPath, withBody(s.archiveRebuild)},
	}
}

func (s *Server) mirrorRestorable(r *http.Request) (any, error) {
	return s.node.Mirrors().Restores().SettledHistory(r.Context(), r.PathValue("name"))
}

func (s *Server) mirrorRestore(r *http.Request, req status.RestoreRequest) (any, error) {
	done, err := s.node.Mirrors().Restores().Restore(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return nil, err
	}
	done.Findings = briefing.Restore(done)
	return done, nil
}

func (s *Server) mirrorDiscard(r *http.Request) (any, error) {
	lines, err := s.node.Mirrors().Restores().Discard(context.WithoutCancel(r.Context()), r.PathValue("name"), r.URL.Query().Get("prefix"), isDryRun(r))
	return Done{Message: lines}, err
}

func (s *Server) mirrorPurgeHistory(r *http.Request, req status.PurgeRequest) (any, error) {
	lines, err := s.node.Mirrors().Restores().Purge(context.WithoutCancel(r.Context()), r.PathValue("name"), req)
	return Done{Message: lines}, err
}

// MirrorHistory reports what a mirror can restore.
func (c *Client) MirrorHistory(ctx context.Context, name string) (status.History, error) {
	return receive[status.History](ctx, c, http.MethodGet, mirrorPath(name, "/restores"), nil)
}

// Restore creates a copy of topics as they were at an earlier time.
func (c *Client) Restore(ctx context.Context, name string, r status.RestoreRequest) (status.Restore, error) {
	return receive[status.Restore](ctx, c, http.MethodPost, mirrorPath(name, "/restores"), r)
}

// DiscardRestore deletes the topics that were restored under a prefix.
func (c *Client) DiscardRestore(ctx context.Context, name, prefix string, dryRun bool) (Done, error) {
	query := url.Values{"prefix": {prefix}}
	if dryRun {
		query.Set("dryRun", "true")
	}
	return receive[Done](ctx, c, http.MethodDelete, mirrorPath(name, "/restores?"+query.Encode()), nil)
}

// PurgeHistory erases a topic's history.
func (c *Client) PurgeHistory(ctx context.Context, name string, r status.PurgeRequest) (Done, error) {
	return receive[Done](ctx, c, http.MethodPost, mirrorPath(name, "/purge-history"), r)
}
