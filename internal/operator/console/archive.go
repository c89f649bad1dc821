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

func (s *Server) archiveCheck(w http.ResponseWriter, r *http.Request) error {
	return answer(w, ArchiveCheck{Items: append([]verdict.Note{}, s.node.Mirrors().Restores().ArchiveNotes(r.Context())...)})
}

func (s *Server) archiveRebuild(w http.ResponseWriter, r *http.Request) error {
	var req status.RebuildRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	done, err := s.node.Mirrors().Rebuild(r.Context(), req)
	if err != nil {
		return err
	}
	done.Findings = briefing.Rebuild(done)
	return answer(w, done)
}

// Rebuild previews, continues or finishes a rebuild from an archive.
func (c *Client) Rebuild(ctx context.Context, r status.RebuildRequest) (done status.Rebuild, err error) {
	err = c.call(ctx, http.MethodPost, rebuildPath, r, &done)
	return done, err
}
