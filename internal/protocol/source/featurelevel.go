package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
)

// FeatureLevel returns a feature's finalized level, or 0. It sends a request, because the level can change
// while a connection is open.
func (c *Client) FeatureLevel(ctx context.Context, feature string) (level int16, err error) {
	err = c.anyBroker(ctx, func(cn *conn) error {
		req := kmsg.NewPtrApiVersionsRequest()
		req.SetVersion(3) // the first with features
		req.ClientSoftwareName, req.ClientSoftwareVersion = wire.SoftwareName, c.agent
		kr, err := cn.askAt(ctx, &apiVersionsRequest{req}, cn.cfg.ConnectTimeout)
		if err != nil {
			return err
		}
		resp := kr.(*apiVersionsResponse)
		if resp.ErrorCode != 0 {
			return answerError(cn.address, "ApiVersions", Code(resp.ErrorCode), "")
		}
		for _, f := range resp.FinalizedFeatures {
			if f.Name == feature {
				level = f.MaxVersionLevel
			}
		}
		return nil
	})
	return level, err
}
