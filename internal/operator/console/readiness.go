package console

import (
	"context"
	"net/http"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/follow/refetch"
)

func (s *Server) mirrorCheck(w http.ResponseWriter, r *http.Request) error {
	check, err := s.node.Mirrors().Check(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return answer(w, check)
}

// Check reports whether applications would work on the standby if the source died now.
func (c *Client) Check(ctx context.Context, name string) (verdict.Check, error) {
	return receive[verdict.Check](ctx, c, http.MethodGet, mirrorPath(name, "/check"), nil)
}

// Refetched is the response to POST /api/v1/mirrors/{name}/refetch.
type Refetched struct {
	Replicas []refetch.Result `json:"replicas"`
}

func (s *Server) mirrorRefetch(w http.ResponseWriter, r *http.Request) error {
	var req refetch.Request
	if err := readJSON(r, &req); err != nil {
		return err
	}
	results, err := s.node.Mirrors().Refetch(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return err
	}
	return answer(w, Refetched{Replicas: results})
}

// Refetch restores the oldest records of one node's replicas from the source.
func (c *Client) Refetch(ctx context.Context, name string, req refetch.Request) (Refetched, error) {
	return receive[Refetched](ctx, c, http.MethodPost, mirrorPath(name, "/refetch"), req)
}
