package source

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Direct is one authenticated connection whose caller chooses the requests. Its peer may be a KRaft controller.
type Direct struct{ cn *conn }

// DialDirect connects and authenticates.
func DialDirect(ctx context.Context, cfg *Config, address string) (*Direct, error) {
	cn, err := connect(ctx, cfg, cleanVersion(""), address, purposeDirect)
	return &Direct{cn}, err
}

// Ask sends a request in the highest version up to a limit that the peer offers. It is safe for concurrent use.
func (d *Direct) Ask(ctx context.Context, req kmsg.Request, maxVersion int16) (kmsg.Response, error) {
	offer, isOffered := d.cn.versions[req.Key()]
	if !isOffered || offer.min > maxVersion {
		return nil, &Error{Kind: ErrTooOld, Broker: d.cn.address, Op: kmsg.NameForKey(req.Key()), Code: CodeUnsupportedVersion,
			Sentence: "this listener does not offer the request"}
	}
	req.SetVersion(min(maxVersion, offer.max))
	return d.cn.askAt(ctx, req, d.cn.cfg.RequestTimeout)
}

// IsUsable reports whether the connection can take another request.
func (d *Direct) IsUsable() bool { return d.cn.usable(time.Now()) }

// Close ends the connection.
func (d *Direct) Close() { d.cn.close() }
