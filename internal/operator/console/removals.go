package console

import (
	"context"
	"net/http"

	"tidemark/internal/mirror/status"
)

// removal handles a request that removes what the source no longer has.
func (s *Server) removal(do func(Mirrors, context.Context, string, status.RemovalRequest) (status.Removal, error)) handler {
	return withBody(func(r *http.Request, req status.RemovalRequest) (any, error) {
		req.DryRun = req.DryRun || isDryRun(r)
		return do(s.node.Mirrors(), context.WithoutCancel(r.Context()), r.PathValue("name"), req)
	})
}

// DropKept deletes the copies of topics that the source has deleted.
func (c *Client) DropKept(ctx context.Context, name string, req status.RemovalRequest) (status.Removal, error) {
	return receive[status.Removal](ctx, c, http.MethodPost, mirrorPath(name, "/drop-kept"), req)
}

// AcceptRemovals copies the removals that a mirror has held.
func (c *Client) AcceptRemovals(ctx context.Context, name string, req status.RemovalRequest) (status.Removal, error) {
	return receive[status.Removal](ctx, c, http.MethodPost, mirrorPath(name, "/accept-removals"), req)
}
