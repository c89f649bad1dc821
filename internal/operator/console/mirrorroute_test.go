package console

import (
	"context"

	"tidemark/internal/mirror/status"
)

func (*fakeMirrors) Route(_ context.Context, _ string, req status.RouteRequest) (status.Route, error) {
	return status.Route{Target: req.To, State: "done"}, nil
}
