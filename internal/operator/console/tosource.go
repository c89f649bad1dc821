package console

import (
	"context"
	"net/http"

	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka"
)

func restorerHandler[In, Out any](
	s *Server, call func(*tokafka.Restorer, context.Context, string, In) (Out, error),
) handler {
	return returnHandler(s, func(svc *tokafka.Service, ctx context.Context, name string, in In) (Out, error) {
		return call(svc.ToSource(), ctx, name, in)
	})
}

func sourceRestoreStatus(r *tokafka.Restorer, ctx context.Context, name string, _ struct{}) (status.ReturnStatus, error) {
	st, err := r.Status(ctx, name)
	st.Findings = briefing.Operation(st)
	return st, err
}

func previewSourceRestore(
	r *tokafka.Restorer, ctx context.Context, name string, q status.SourceRestoreRequest,
) (status.SourceRestorePlan, error) {
	plan, err := r.Preview(ctx, name, q)
	plan.Findings = briefing.SourceRestorePlan(plan)
	return plan, err
}

// PreviewSourceRestore plans a restore at a mirror's source.
func (c *Client) PreviewSourceRestore(ctx context.Context, name string, r status.SourceRestoreRequest) (status.SourceRestorePlan, error) {
	return receive[status.SourceRestorePlan](ctx, c, http.MethodPost, mirrorPath(name, "/source-restore/preview"), r)
}

// StartSourceRestore starts or resumes a restore at the source, which continues in the background.
func (c *Client) StartSourceRestore(ctx context.Context, name string, r status.SourceRestoreRequest) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodPost, mirrorPath(name, "/source-restore"), r)
}

// SourceRestoreStatus reports a mirror's newest restore at the source.
func (c *Client) SourceRestoreStatus(ctx context.Context, name string) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodGet, mirrorPath(name, "/source-restore"), nil)
}

// AbortSourceRestore begins to abort a restore at the source.
func (c *Client) AbortSourceRestore(ctx context.Context, name string, r status.ReturnAbort) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodPost, mirrorPath(name, "/source-restore/abort"), r)
}
