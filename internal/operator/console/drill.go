package console

import (
	"context"
	"net/http"
	"net/url"

	"tidemark/internal/mirror/status"
)

// Drills are forks of a mirror that clients may write to.
type Drills interface {
	Drill(ctx context.Context, name string, r status.DrillRequest) (status.DrillReport, error)
	Drills(ctx context.Context) ([]status.Drill, error)
	DeleteDrill(ctx context.Context, drill string, dryRun bool) ([]string, error)
	// Would says in words what a verb would do, and changes nothing.
	Would(ctx context.Context, name, verb string, topics []string) ([]string, error)
}

// DrillList is what GET /api/v1/drills tells.
type DrillList struct {
	Drills []status.Drill `json:"drills"`
}

func (s *Server) drillRoutes() []route {
	return []route{
		{"POST", "/api/v1/mirrors/{name}/drill", withBody(s.mirrorDrill)},
		{"GET", "/api/v1/drills", responding(s.drillList)},
		{"DELETE", "/api/v1/drills/{drill}", responding(s.drillDelete)},
	}
}

// isDryRun reports ?dryRun=true.
func isDryRun(r *http.Request) bool { return r.URL.Query().Get("dryRun") == "true" }

func (s *Server) mirrorDrill(r *http.Request, req status.DrillRequest) (any, error) {
	// What an operator interrupts half-way leaves nothing.
	return s.node.Mirrors().Drill(r.Context(), r.PathValue("name"), req)
}

func (s *Server) drillList(r *http.Request) (any, error) {
	list, err := s.node.Mirrors().Drills(r.Context())
	return DrillList{Drills: list}, err
}

func (s *Server) drillDelete(r *http.Request) (any, error) {
	words, err := s.node.Mirrors().DeleteDrill(context.WithoutCancel(r.Context()), r.PathValue("drill"), isDryRun(r))
	return Done{Message: words}, err
}

// Drill makes a fork of a mirror's topics, or only says what it would fork.
func (c *Client) Drill(ctx context.Context, name string, r status.DrillRequest) (status.DrillReport, error) {
	return receive[status.DrillReport](ctx, c, http.MethodPost, mirrorPath(name, "/drill"), r)
}

// Drills lists the forks that are there.
func (c *Client) Drills(ctx context.Context) ([]status.Drill, error) {
	l, err := receive[DrillList](ctx, c, http.MethodGet, "/api/v1/drills", nil)
	return l.Drills, err
}

// DeleteDrill deletes a drill's topics, or only says which.
func (c *Client) DeleteDrill(ctx context.Context, drill string, dryRun bool) ([]string, error) {
	path := "/api/v1/drills/" + url.PathEscape(drill)
	if dryRun {
		path += "?dryRun=true"
	}
	d, err := receive[Done](ctx, c, http.MethodDelete, path, nil)
	return d.Message, err
}

// TryVerb says what start, pause or resume would do.
func (c *Client) TryVerb(ctx context.Context, name, verb string) (status.Status, error) {
	return receive[status.Status](ctx, c, http.MethodPost, mirrorPath(name, "/"+verb+"?dryRun=true"), nil)
}

// TryDelete says whether a mirror would be forgotten.
func (c *Client) TryDelete(ctx context.Context, name string) ([]string, error) {
	d, err := receive[Done](ctx, c, http.MethodDelete, mirrorPath(name, "?dryRun=true"), nil)
	return d.Message, err
}
