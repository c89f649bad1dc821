package console

import (
	"context"
	"net/http"
	"net/url"

	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
)

func (s *Server) mirrorTransactions(w http.ResponseWriter, r *http.Request) error {
	report, err := s.node.Mirrors().OpenTransactions().Report(r.Context(), opentxns.Scope{Mirror: r.PathValue("name"), Topics: r.URL.Query()["topic"]})
	if err != nil {
		return err
	}
	return answer(w, report)
}

// OpenTransactions lists the transactions that a promotion of the topics, or of all, keeps or aborts.
func (c *Client) OpenTransactions(ctx context.Context, name string, topics []string) (list status.OpenTransactions, err error) {
	err = c.call(ctx, http.MethodGet, mirrorPath(name, "/transactions?"+url.Values{"topic": topics}.Encode()), nil, &list)
	return list, err
}
