package source

import (
	"context"
	"hash/crc32"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// shareStateConnections is how many connections to a broker carry ShareState requests. A broker
// handles a connection's requests in turn, and each of these waits for replication. Their
// purposes are negative.
const shareStateConnections = 4

// ShareState sends a share group's delivery state to its coordinator in this cluster.
func (c *Client) ShareState(ctx context.Context, broker types.BrokerID, req *wire.ShareStateRequest) (*wire.ShareStateResponse, error) {
	use := -1 - purpose(crc32.ChecksumIEEE([]byte(req.Group))%shareStateConnections)
	return askBroker[*wire.ShareStateResponse](ctx, c, broker, use, req)
}
