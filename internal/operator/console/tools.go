package console

import (
	"context"
	"net/http"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/status"
)

// MirrorTools are what an operator has around a mirror's life, beside its verbs.
type MirrorTools interface {
	Planner() *preview.Planner
	// LastVerify gives the report of the last comparison that the node made.
	LastVerify(name string) (status.VerifyReport, error)
	// Alter changes what a mirror copies, where from, and how; or only says what it would change.
	Alter(ctx context.Context, name string, a mirror.Alteration) (mirror.Altered, error)
	// Check reports whether applications would work here if the source died now.
	Check(ctx context.Context, name string) (verdict.Check, error)
	// TryPasswords reports whether the sources accept the users' passwords, as far as they can be tried.
	TryPasswords(ctx context.Context, passwords map[string]string) map[string]bool
	// Refetch restores records that the source has below this node's log starts.
	Refetch(ctx context.Context, name string, req refetch.Request) ([]refetch.Result, error)
	// DropKept deletes the copies of topics that the source has deleted.
	DropKept(ctx context.Context, name string, req status.RemovalRequest) (status.Removal, error)
	// AcceptRemovals copies the removals that were held because the source appeared to have lost its state.
	AcceptRemovals(ctx context.Context, name string, req status.RemovalRequest) (status.Removal, error)
	// Route runs the route hook again.
	Route(ctx context.Context, name string, req status.RouteRequest) (status.Route, error)
	// Groups tells of each mirrored group offset.
	Groups(ctx context.Context, name string) ([]status.GroupSync, error)
}

func (s *Server) toolRoutes() []route {
	return append(s.returnRoutes(), []route{
		{"GET", "/api/v1/mirrors/{name}/verify", s.mirrorLastVerify},
		{"GET", "/api/v1/mirrors/{name}/groups", s.mirrorGroups},
		{"GET", "/api/v1/mirrors/{name}/check", s.mirrorCheck},
		{"POST", "/api/v1/mirrors/{name}/refetch", s.mirrorRefetch},
		{"POST", "/api/v1/mirrors/{name}/route", s.mirrorRoute},
		{"POST", "/api/v1/mirrors/{name}/drop-kept", s.removal(Mirrors.DropKept)},
		{"POST", "/api/v1/mirrors/{name}/accept-removals", s.removal(Mirrors.AcceptRemovals)},
		{"PATCH", "/api/v1/mirrors/{name}", s.mirrorAlter},
	}...)
}

func (s *Server) mirrorLastVerify(w http.ResponseWriter, r *http.Request) error {
	report, err := s.node.Mirrors().LastVerify(r.PathValue("name"))
	if err != nil {
		return err
	}
	return answer(w, report)
}

// LastVerify gives the report of the last comparison that the node made.
func (c *Client) LastVerify(ctx context.Context, name string) (r status.VerifyReport, err error) {
	err = c.call(ctx, http.MethodGet, mirrorPath(name, "/verify"), nil, &r)
	return r, err
}

// MirrorGroups is what GET /api/v1/mirrors/{name}/groups tells.
type MirrorGroups struct {
	Groups []status.GroupSync `json:"groups"`
}

func (s *Server) mirrorGroups(w http.ResponseWriter, r *http.Request) error {
	list, err := s.node.Mirrors().Groups(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	if list == nil {
		list = []status.GroupSync{}
	}
	return answer(w, MirrorGroups{Groups: list})
}

// Groups tells of each mirrored group offset of the groups that the node coordinates.
func (c *Client) Groups(ctx context.Context, name string) ([]status.GroupSync, error) {
	var l MirrorGroups
	err := c.call(ctx, http.MethodGet, mirrorPath(name, "/groups"), nil, &l)
	return l.Groups, err
}

func (s *Server) mirrorAlter(w http.ResponseWriter, r *http.Request) error {
	var a mirror.Alteration
	if err := readJSON(r, &a); err != nil {
		return err
	}
	done, err := s.node.Mirrors().Alter(r.Context(), r.PathValue("name"), a)
	if err != nil {
		return err
	}
	return answer(w, done)
}

// Alter changes a mirror, or only says what would change.
func (c *Client) Alter(ctx context.Context, name string, a mirror.Alteration) (done mirror.Altered, err error) {
	err = c.call(ctx, http.MethodPatch, mirrorPath(name, ""), a, &done)
	return done, err
}
