package console

import (
	"context"
	"net/http"

	"tidemark/internal/mirror/status"
)

// removal handles a request that removes what the source no longer has.
func (s *Server) removal(do func(Mirrors, context.Context, string, status.RemovalRequest) (status.Removal, error)) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		var req status.RemovalRequest
		if err := readJSON(r, &req); err != nil {
			return err
		}
		req.DryRun = req.DryRun || isDryRun(r)
		done, err := do(s.node.Mirrors(), context.WithoutCancel(r.Context()), r.PathValue("name"), req)
		if err != nil {
			return err
		}
		return answer(w, done)
	}
}

// DropKept deletes the copies of topics that the source has deleted.
func (c *Client) DropKept(ctx context.Context, name string, req status.RemovalRequest) (done status.Removal, err error) {
	err = c.call(ctx, http.MethodPost, mirrorPath(name, "/drop-kept"), req, &done)
	return done, err
}

// AcceptRemovals copies the removals that a mirror has held.
func (c *Client) AcceptRemovals(ctx context.Context, name string, req status.RemovalRequest) (done status.Removal, err error) {
	err = c.call(ctx, http.MethodPost, mirrorPath(name, "/accept-removals"), req, &done)
	return done, err
}
