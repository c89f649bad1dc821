package console

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/arrivals"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka"
)

func (s *Server) mirrorClients(r *http.Request) (any, error) {
	window := arrivals.DefaultWindow
	if text := r.URL.Query().Get("windowMs"); text != "" {
		ms, err := strconv.ParseInt(text, 10, 40)
		if err != nil {
			return nil, fmt.Errorf("%w: windowMs must be a number of milliseconds, not %q", mirrorconfig.ErrSpec, text)
		}
		window = time.Duration(ms) * time.Millisecond
	}
	return s.node.Mirrors().Arrivals().Report(r.Context(), r.PathValue("name"), window)
}

func fence(svc *tokafka.Service, ctx context.Context, name string, r status.FenceRequest) (Done, error) {
	lines, err := svc.Fence(ctx, name, r)
	return Done{Message: lines}, err
}

// Arrivals reports which of the source's clients have moved here.
func (c *Client) Arrivals(ctx context.Context, name string, window time.Duration) (status.Arrivals, error) {
	return receive[status.Arrivals](ctx, c, http.MethodGet, mirrorPath(name, fmt.Sprint("/clients?windowMs=", window.Milliseconds())), nil)
}

// Fence denies writes to the promoted topics at Kafka.
func (c *Client) Fence(ctx context.Context, name string, r status.FenceRequest) (Done, error) {
	return receive[Done](ctx, c, http.MethodPost, mirrorPath(name, "/fence"), r)
}
