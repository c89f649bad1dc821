package etcd

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// anonymousTimeout is how long a rejection can take, because the client retries a failed TLS handshake.
const anonymousTimeout = 2 * time.Second

// ServesAnonymous reports whether an etcd lets a client without a certificate or a password read a key.
// An etcd that has its authentication turned off accepts a client that presents one, so the settings cannot show that.
func ServesAnonymous(ctx context.Context, o DialOptions, key string) bool {
	cfg := clientv3.Config{Endpoints: o.Endpoints, Logger: zap.NewNop()}
	if o.Files != nil {
		var err error
		if cfg.TLS, err = (&TLSFiles{CA: o.Files.CA}).Config(); err != nil {
			return false
		}
	}
	client, err := clientv3.New(cfg)
	if err != nil {
		return false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, anonymousTimeout)
	defer cancel()
	_, err = client.Get(ctx, key, clientv3.WithCountOnly(), clientv3.WithSerializable())
	return err == nil
}
