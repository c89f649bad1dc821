package console

import (
	"context"
	"net/http"

	"tidemark/internal/mirror/status"
)

func (s *Server) mirrorRoute(w http.ResponseWriter, r *http.Request) error {
	var req status.RouteRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	req.DryRun = req.DryRun || isDryRun(r)
	done, err := s.node.Mirrors().Route(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return err
	}
	return answer(w, done)
}

// Route runs a mirror's route hook. A failure of the hook is in the result, not in the error.
func (c *Client) Route(ctx context.Context, name string, req status.RouteRequest) (status.Route, error) {
	return receive[status.Route](ctx, c, http.MethodPost, mirrorPath(name, "/route"), req)
}
