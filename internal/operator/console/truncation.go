package console

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/truncation"
)

// tailsRoute takes a stream, whose size only the vault limits.
const tailsRoute = "/api/v1/mirrors/{name}/truncation/tails"

func (s *Server) truncationRoutes() []route {
	return []route{
		{"POST", "/api/v1/mirrors/{name}/truncation/preview", truncationHandler(s, (*truncation.Service).Compare)},
		{"POST", tailsRoute, s.saveTails},
		{"POST", "/api/v1/mirrors/{name}/truncation", truncationHandler(s, (*truncation.Service).Report)},
		{"GET", "/api/v1/mirrors/{name}/truncation", responding(s.truncationStatus)},
	}
}

func truncationHandler[In, Out any](
	s *Server, call func(*truncation.Service, context.Context, string, In) (Out, error),
) handler {
	return withBody(func(r *http.Request, in In) (any, error) {
		return call(s.node.Mirrors().Truncations(), r.Context(), r.PathValue("name"), in)
	})
}

func (s *Server) truncationStatus(r *http.Request) (any, error) {
	return s.node.Mirrors().Truncations().Status(r.PathValue("name"))
}

func (s *Server) saveTails(w http.ResponseWriter, r *http.Request) (err error) {
	svc, name := s.node.Mirrors().Truncations(), r.PathValue("name")
	if r.URL.Query().Get("copyFor") != "" {
		err = s.storeCopy(r)
	} else {
		err = svc.Save(r.Context(), name, r.Body, func(ctx context.Context, node types.BrokerID, upload io.Reader) error {
			other, err := s.clientOf(node, r)
			if err != nil {
				return err
			}
			return other.upload(ctx, mirrorPath(name, fmt.Sprint("/truncation/tails?copyFor=", node)), upload)
		})
	}
	if err != nil {
		return err
	}
	return answer(w, Done{Message: []string{"The unmirrored records are saved."}})
}

// storeCopy must not count for another node that has the same address, such as a loopback one.
func (s *Server) storeCopy(r *http.Request) error {
	if meant, me := r.URL.Query().Get("copyFor"), fmt.Sprint(s.node.NodeID()); meant != me {
		return fmt.Errorf("node %s %w: its HTTP address leads to node %s; set http.listener to an address that "+
			"other nodes can use", meant, errPeer, me)
	}
	return s.node.Mirrors().Truncations().Store(r.PathValue("name"), r.Body)
}

// CompareReplicas relates the replicas of a stopped Kafka broker to the mirrored records.
func (c *Client) CompareReplicas(
	ctx context.Context, name string, q status.TruncationQuery,
) (status.TruncationPoints, error) {
	return receive[status.TruncationPoints](ctx, c, http.MethodPost, mirrorPath(name, "/truncation/preview"), q)
}

// UploadTails returns once the tails are durable in the vaults of a majority of their replicas.
func (c *Client) UploadTails(ctx context.Context, name string, tails io.Reader) error {
	return c.upload(ctx, mirrorPath(name, "/truncation/tails"), tails)
}

// ReportTruncation records that the truncation of a Kafka broker has begun or finished.
func (c *Client) ReportTruncation(
	ctx context.Context, name string, r status.TruncationReport,
) (status.TruncationStatus, error) {
	return receive[status.TruncationStatus](ctx, c, http.MethodPost, mirrorPath(name, "/truncation"), r)
}

// TruncationStatus lists Kafka's brokers that have been truncated.
func (c *Client) TruncationStatus(ctx context.Context, name string) (status.TruncationStatus, error) {
	return receive[status.TruncationStatus](ctx, c, http.MethodGet, mirrorPath(name, "/truncation"), nil)
}

// upload posts a stream to the address in use. A stream cannot be sent again, so no other address is tried.
func (c *Client) upload(ctx context.Context, path string, body io.Reader) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base()+path, body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/octet-stream")
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	result, err := c.accept(resp, http.MethodPost, path)
	if err != nil {
		return err
	}
	defer result.Close()
	_, err = io.Copy(io.Discard, result) // so that the connection is used again
	return err
}
