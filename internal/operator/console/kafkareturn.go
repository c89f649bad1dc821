package console

import (
	"context"
	"net/http"

	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka"
)

// guestRoute is polled several times a second. It carries out a return whose start has been audited.
const guestRoute = "/api/v1/mirrors/{name}/return/guest"

// guestBytesMax leaves room for a proof or an obstacle of each of 100,000 partitions.
const guestBytesMax = 16 << 20

func (s *Server) returnRoutes() []route {
	return []route{
		{"POST", "/api/v1/mirrors/{name}/return/preview", returnHandler(s, previewReturn)},
		{"POST", "/api/v1/mirrors/{name}/return", returnHandler(s, (*tokafka.Service).Start)},
		{"GET", "/api/v1/mirrors/{name}/return", returnHandler(s, withFindings((*tokafka.Service).Status))},
		{"GET", "/api/v1/mirrors/{name}/return/review", returnHandler(s, withFindings((*tokafka.Service).Review))},
		{"GET", "/api/v1/mirrors/{name}/return/waiting", returnHandler(s, withFindings((*tokafka.Service).Waiting))},
		{"POST", "/api/v1/mirrors/{name}/return/abort", returnHandler(s, (*tokafka.Service).Abort)},
		{"POST", guestRoute, returnHandler(s, (*tokafka.Service).GuestOrders)},
		{"POST", "/api/v1/mirrors/{name}/source-restore/preview", restorerHandler(s, previewSourceRestore)},
		{"POST", "/api/v1/mirrors/{name}/source-restore", restorerHandler(s, (*tokafka.Restorer).Start)},
		{"GET", "/api/v1/mirrors/{name}/source-restore", restorerHandler(s, sourceRestoreStatus)},
		{"POST", "/api/v1/mirrors/{name}/source-restore/abort", restorerHandler(s, (*tokafka.Restorer).Abort)},
		{"GET", "/api/v1/mirrors/{name}/planning", returnHandler(s, planningProgress)},
		{"POST", "/api/v1/client-properties", responding(s.clientProperties)},
		{"POST", "/api/v1/mirrors/{name}/save-tail", returnHandler(s, (*tokafka.Service).SaveTail)},
		{"POST", "/api/v1/mirrors/{name}/translate", returnHandler(s, (*tokafka.Service).Translate)},
		{"GET", "/api/v1/mirrors/{name}/clients", responding(s.mirrorClients)},
		{"GET", "/api/v1/mirrors/{name}/transactions", responding(s.mirrorTransactions)},
		{"POST", "/api/v1/mirrors/{name}/fence", returnHandler(s, fence)},
		{"POST", "/api/v1/mirrors/{name}/unfence", returnHandler(s, unfence)},
	}
}

func returnHandler[In, Out any](
	s *Server, call func(*tokafka.Service, context.Context, string, In) (Out, error),
) handler {
	return withBody(func(r *http.Request, in In) (any, error) {
		return call(s.node.Mirrors().Returns(), r.Context(), r.PathValue("name"), in)
	})
}

// withFindings completes the status that read returns.
func withFindings(
	read func(*tokafka.Service, context.Context, string) (status.ReturnStatus, error),
) func(*tokafka.Service, context.Context, string, struct{}) (status.ReturnStatus, error) {
	return func(svc *tokafka.Service, ctx context.Context, name string, _ struct{}) (status.ReturnStatus, error) {
		st, err := read(svc, ctx, name)
		st.Findings = briefing.Return(st)
		return st, err
	}
}

func previewReturn(
	svc *tokafka.Service, ctx context.Context, name string, r status.ReturnRequest,
) (status.ReturnPlan, error) {
	plan, err := svc.Preview(ctx, name, r)
	for p := &plan; p != nil; p = p.Recommendation {
		p.Findings = briefing.ReturnPlan(*p)
	}
	return plan, err
}

func unfence(svc *tokafka.Service, ctx context.Context, name string, r status.UnfenceRequest) (Done, error) {
	lines, err := svc.Unfence(ctx, name, r)
	return Done{Message: lines}, err
}

// PreviewReturn plans a return to Kafka.
func (c *Client) PreviewReturn(ctx context.Context, name string, r status.ReturnRequest) (status.ReturnPlan, error) {
	return receive[status.ReturnPlan](ctx, c, http.MethodPost, mirrorPath(name, "/return/preview"), r)
}

// StartReturn starts or resumes a return, which continues in the background.
func (c *Client) StartReturn(ctx context.Context, name string, r status.ReturnRequest) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodPost, mirrorPath(name, "/return"), r)
}

// ReturnStatus reports a mirror's newest return.
func (c *Client) ReturnStatus(ctx context.Context, name string) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodGet, mirrorPath(name, "/return"), nil)
}

// ReturnReview is ReturnStatus with a comparison of the waiting records.
func (c *Client) ReturnReview(ctx context.Context, name string) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodGet, mirrorPath(name, "/return/review"), nil)
}

// ReturnWaiting is ReturnStatus with exact counts of the waiting records, also while a return is in progress.
func (c *Client) ReturnWaiting(ctx context.Context, name string) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodGet, mirrorPath(name, "/return/waiting"), nil)
}

// AbortReturn begins to abort a return.
func (c *Client) AbortReturn(ctx context.Context, name string, r status.ReturnAbort) (status.ReturnStatus, error) {
	return receive[status.ReturnStatus](ctx, c, http.MethodPost, mirrorPath(name, "/return/abort"), r)
}

// GuestOrders sends a guest's report, and returns its orders.
func (c *Client) GuestOrders(ctx context.Context, name string, r takeover.Report) (takeover.Orders, error) {
	return receive[takeover.Orders](ctx, c, http.MethodPost, mirrorPath(name, "/return/guest"), r)
}

// SaveTail saves the records that only the old source has.
func (c *Client) SaveTail(ctx context.Context, name string, r status.SaveTailRequest) (status.SavedTails, error) {
	return receive[status.SavedTails](ctx, c, http.MethodPost, mirrorPath(name, "/save-tail"), r)
}

// Unfence removes a switchover's fence from Kafka.
func (c *Client) Unfence(ctx context.Context, name string, r status.UnfenceRequest) (Done, error) {
	return receive[Done](ctx, c, http.MethodPost, mirrorPath(name, "/unfence"), r)
}

// TranslateOffsets translates positions from before a return or a restore.
func (c *Client) TranslateOffsets(ctx context.Context, name string, r status.TranslateRequest) (status.Translation, error) {
	return receive[status.Translation](ctx, c, http.MethodPost, mirrorPath(name, "/translate"), r)
}

// PlanningProgress says what a node's planning of a return or a restore is doing.
type PlanningProgress struct {
	// Step is empty if none is running.
	Step string `json:"step"`
}

func planningProgress(svc *tokafka.Service, _ context.Context, name string, _ struct{}) (PlanningProgress, error) {
	step, err := svc.PlanningStep(name)
	return PlanningProgress{Step: step}, err
}

// PlanningProgress asks the node that has served the client's last request.
func (c *Client) PlanningProgress(ctx context.Context, name string) (PlanningProgress, error) {
	return receive[PlanningProgress](ctx, c, http.MethodGet, mirrorPath(name, "/planning"), nil)
}
