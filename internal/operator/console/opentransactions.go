package console

import (
	"context"
	"net/http"
	"net/url"

	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
)

func (s *Server) mirrorTransactions(r *http.Request) (any, error) {
	scope := opentxns.Scope{Mirror: r.PathValue("name"), Topics: r.URL.Query()["topic"]}
	return s.node.Mirrors().OpenTransactions().Report(r.Context(), scope)
}

// OpenTransactions lists the transactions that a promotion of the topics, or of all, keeps or aborts.
func (c *Client) OpenTransactions(ctx context.Context, name string, topics []string) (status.OpenTransactions, error) {
	path := mirrorPath(name, "/transactions?"+url.Values{"topic": topics}.Encode())
	return receive[status.OpenTransactions](ctx, c, http.MethodGet, path, nil)
}
