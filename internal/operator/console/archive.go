package console

import (
	"context"
	"net/http"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
)

const rebuildPath = "/api/v1/archive/rebuild"

// ArchiveCheck has the archive's item of a mirror's check. It is empty on a node without an archive.
type ArchiveCheck struct {
	Items []verdict.Note `json:"items"`
}

func (s *Server) archiveCheck(r *http.Request) (any, error) {
	return ArchiveCheck{Items: append([]verdict.Note{}, s.node.Mirrors().Restores().ArchiveNotes(r.Context())...)}, nil
}

func (s *Server) archiveRebuild(r *http.Request, req status.RebuildRequest) (any, error) {
	done, err := s.node.Mirrors().Rebuild(r.Context(), req)
	if err != nil {
		return nil, err
	}
	done.Findings = briefing.Rebuild(done)
	return done, nil
}

// Rebuild previews, continues or finishes a rebuild from an archive.
func (c *Client) Rebuild(ctx context.Context, r status.RebuildRequest) (status.Rebuild, error) {
	return receive[status.Rebuild](ctx, c, http.MethodPost, rebuildPath, r)
}
