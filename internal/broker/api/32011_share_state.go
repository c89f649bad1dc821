package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
)

// ShareState (key 32011, Tidemark's own), version 0: a partition leader claims or stores a share
// group's delivery state at the group's coordinator. The response waits until it is durable.
func (c *Call) shareState(in *wire.ShareStateRequest) (kmsg.Response, error) {
	if !c.servesShares() {
		return &wire.ShareStateResponse{ErrorCode: wire.ErrUnsupportedVersion}, nil
	}
	return c.ShareGroups.ShareState(c.Ctx, in), nil
}
