package console

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"tidemark/internal/mirror/report/arrivals"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/mirror/txn/opentxns"
)

// Changes are the verbs that change sides.
type Changes interface {
	// Preview plays a failback and changes nothing.
	Preview(ctx context.Context, name string, r status.PreviewRequest) (status.Preview, error)
	Failback(ctx context.Context, name string, r status.FailbackRequest) (status.Preview, error)
	Switchover(ctx context.Context, name string, r status.SwitchoverRequest) (status.Status, error)
	// AbandonOf takes a start back, the present one if start is empty.
	AbandonOf(ctx context.Context, name string, topics []string, start string) ([]string, error)
	AcceptGap(ctx context.Context, name string, topics []string) ([]string, error)
	Reopen(ctx context.Context, topics []string) ([]string, error)
	Drills
	// Returns is the service that returns topics to Apache Kafka.
	Returns() *tokafka.Service
	Truncations() *truncation.Service
	Arrivals() *arrivals.Service
	OpenTransactions() *opentxns.Service
	Restores() *restore.Service
	Rebuild(ctx context.Context, r status.RebuildRequest) (status.Rebuild, error)
}

// Done is what a verb did, in words.
type Done struct {
	Message []string `json:"message"`
}

// TopicsRequest bounds a verb to topics; empty means all that it fits.
type TopicsRequest struct {
	Topics []string `json:"topics,omitempty"`
	// DryRun: only say what would be done.
	DryRun bool `json:"dryRun,omitempty"`
	// StartID names the mirror's start that an abandon takes back; empty: the present one.
	StartID string `json:"startId,omitempty"`
}

func (s *Server) mirrorPreview(r *http.Request, req status.PreviewRequest) (any, error) {
	req.Point = status.PointChoice(r.URL.Query().Get("consistent"))
	p, err := s.node.Mirrors().Preview(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return nil, err
	}
	p.Findings = briefing.Preview(p)
	return p, nil
}

func (s *Server) mirrorFailback(r *http.Request, req status.FailbackRequest) (any, error) {
	// As a failover's, the decision doesn't end with the connection.
	p, err := s.node.Mirrors().Failback(context.WithoutCancel(r.Context()), r.PathValue("name"), req)
	if err != nil {
		return nil, err
	}
	p.Findings = briefing.Preview(p)
	return p, nil
}

func (s *Server) mirrorSwitchover(w http.ResponseWriter, r *http.Request) error {
	var req status.SwitchoverRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	req.Usable = usableNotice(w, r)
	returns := s.node.Mirrors().Returns()
	if err := returns.CheckFollower(r.Context(), r.PathValue("name"), nil); err != nil {
		return err
	}
	// An operator who interrupts it before it has promoted takes it back.
	st, err := s.node.Mirrors().Switchover(r.Context(), r.PathValue("name"), req)
	if err != nil {
		return err
	}
	st.Findings = append(briefing.Switchover(st, req.DryRun), returns.FollowerStep(st.Mirror)...)
	return answer(w, st)
}

// words answers a verb on topics with what it did.
func (s *Server) words(verb string, do func(m Mirrors, ctx context.Context, name string, req TopicsRequest) ([]string, error)) handler {
	return withBody(func(r *http.Request, req TopicsRequest) (any, error) {
		ctx, name, mirrors := context.WithoutCancel(r.Context()), r.PathValue("name"), s.node.Mirrors()
		var words []string
		var err error
		if req.DryRun {
			words, err = mirrors.Would(ctx, name, verb, req.Topics)
		} else {
			words, err = do(mirrors, ctx, name, req)
		}
		if words == nil {
			words = []string{}
		}
		return Done{Message: words}, err
	})
}

func abandon(m Mirrors, ctx context.Context, name string, req TopicsRequest) ([]string, error) {
	return m.AbandonOf(ctx, name, req.Topics, req.StartID)
}

func acceptGap(m Mirrors, ctx context.Context, name string, req TopicsRequest) ([]string, error) {
	if err := startless(req); err != nil {
		return nil, err
	}
	return m.AcceptGap(ctx, name, req.Topics)
}

func reopen(m Mirrors, ctx context.Context, _ string, req TopicsRequest) ([]string, error) {
	if err := startless(req); err != nil {
		return nil, err
	}
	return m.Reopen(ctx, req.Topics)
}

// startless refuses a start where none is compared: it would promise too much.
func startless(req TopicsRequest) error {
	if req.StartID != "" {
		return fmt.Errorf("%w: startId applies to abandon, not to this operation", errInput)
	}
	return nil
}

// Preview plays a failback.
func (c *Client) Preview(ctx context.Context, name string, r status.PreviewRequest) (status.Preview, error) {
	path := "/preview"
	if r.Point != "" {
		path += "?consistent=" + string(r.Point)
	}
	return receive[status.Preview](ctx, c, http.MethodPost, mirrorPath(name, path), r)
}

// Failback makes topics that exist on the node mirrors.
func (c *Client) Failback(ctx context.Context, name string, r status.FailbackRequest) (status.Preview, error) {
	return receive[status.Preview](ctx, c, http.MethodPost, mirrorPath(name, "/failback"), r)
}

// Switchover changes sides without loss. Ending ctx before it has promoted takes it back.
func (c *Client) Switchover(ctx context.Context, name string, r status.SwitchoverRequest) (status.Status, error) {
	query := url.Values{}
	ctx = onUsable(ctx, query, r.Usable)
	return receive[status.Status](ctx, c, http.MethodPost, mirrorPath(name, "/switchover?"+query.Encode()), r)
}

// OnTopics has a mirror's verb (abandon, accept-gap) done on topics, or says what it would do.
func (c *Client) OnTopics(ctx context.Context, name, verb string, r TopicsRequest) ([]string, error) {
	d, err := receive[Done](ctx, c, http.MethodPost, mirrorPath(name, "/"+verb), r)
	return d.Message, err
}

// Reopen opens what a switchover left closed to writes, or says what that is.
func (c *Client) Reopen(ctx context.Context, r TopicsRequest) ([]string, error) {
	d, err := receive[Done](ctx, c, http.MethodPost, "/api/v1/fences/reopen", r)
	return d.Message, err
}
