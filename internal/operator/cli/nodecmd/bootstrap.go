package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/ids"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/config"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/metastore/seeds"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	tidenet "tidemark/internal/protocol/net"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
)

const (
	// joinWait is how long --join waits for its node to come up. Seeds are waited for indefinitely.
	joinWait = time.Minute
	// A wait polls at growing intervals and repeats its reason in the log.
	retryMin, retryMax = 50 * time.Millisecond, 2 * time.Second
	remindEvery        = 10 * time.Second
)

// bootstrap takes a node from its configuration to an open broker in the right cluster.
type bootstrap struct {
	cfg    *config.Broker
	opts   server.Options
	access console.Access

	instance string
	empty    atomic.Bool
	// starting responds on the HTTP listener until the node is ready.
	starting *console.Starting
}

func (b *bootstrap) state() seeds.State {
	return seeds.State{Instance: b.instance, Empty: b.empty.Load(), List: seeds.Digest(b.cfg.MetadataSeeds)}
}

// serveStarting begins to report the start over HTTP, if the node has an HTTP API.
func (b *bootstrap) serveStarting(ln net.Listener, hold bool) (err error) {
	if ln != nil {
		startup := console.Startup{State: b.state, Progress: b.opts.Progress.String, Hold: hold}
		b.starting, err = console.ServeStarting(ln, b.access, startup, b.opts.Logger)
	}
	return err
}

// open returns the broker and the listener for its HTTP API, which is nil if it has none.
func (b *bootstrap) open(ctx context.Context) (node *server.Broker, ln net.Listener, err error) {
	b.instance, b.opts.Progress = ids.Fresh(), new(server.StartProgress)
	if b.cfg.HTTPListener != "" {
		if err := b.awaitNames(ctx, hostOf(b.cfg.HTTPListener)); err != nil {
			return nil, nil, err
		}
		if ln, err = console.Listen(b.cfg.HTTPListener); err != nil {
			return nil, nil, err
		}
		b.opts.HTTPAddr = advertisedHTTP(b.cfg, ln)
		if b.access.Tokens == nil && !console.IsLoopback(ln) {
			b.opts.Logger.Warn("the HTTP API has no token: anyone who can reach it can fail over and read the source's credentials; set http.token.file", "addr", ln.Addr().String())
		}
	}
	if len(b.cfg.MetadataSeeds) > 0 && b.cfg.MetadataJoin == "" {
		node, err = b.openWithSeeds(ctx, ln)
	} else {
		node, err = b.openWithoutSeeds(ctx, ln)
	}
	if err != nil && ln != nil {
		b.starting.Stop()
		return nil, nil, errors.Join(err, ln.Close())
	}
	return node, ln, err
}

func (b *bootstrap) openWithoutSeeds(ctx context.Context, ln net.Listener) (*server.Broker, error) {
	if err := b.serveStarting(ln, true); err != nil {
		return nil, err
	}
	if err := b.awaitJoinTarget(ctx); err != nil {
		return nil, err
	}
	return server.Open(ctx, b.cfg, b.opts)
}

func (b *bootstrap) openWithSeeds(ctx context.Context, ln net.Listener) (node *server.Broker, err error) {
	needs, tried, err := embed.NeedsCluster(server.MetadataDir(b.cfg))
	if err != nil {
		return nil, err
	}
	b.empty.Store(needs && !tried && !slices.ContainsFunc(b.cfg.LogDirs, func(dir string) bool { return logdir.WasUsed(vfs.OS(), dir) }))
	if err := b.serveStarting(ln, false); err != nil {
		return nil, err
	}
	names := []string{ownHost(b.cfg)}
	for _, l := range b.cfg.Listeners {
		names = append(names, l.Host)
	}
	if err := b.awaitNames(ctx, names...); err != nil {
		return nil, err
	}
	if !needs {
		return server.Open(ctx, b.cfg, b.opts)
	}
	attempts := 0
	err = retry(ctx, b.opts.Logger, "waiting to join or found the cluster", func() (bool, error) {
		responses, err := b.poll(ctx, b.cfg.MetadataSeeds...)
		if err != nil {
			return false, err
		}
		ready, err := seeds.Decide(b.state(), responses)
		if err != nil {
			return true, err
		}
		b.empty.Store(false)
		if len(ready) == 0 {
			b.opts.Logger.Info("every seed is empty: founding a new cluster", "seeds", b.cfg.MetadataSeeds)
		} else {
			b.cfg.MetadataJoin = ready[attempts%len(ready)]
			attempts++
		}
		node, err = server.Open(ctx, b.cfg, b.opts)
		return errors.As(err, new(embed.JoinError)) && !errors.Is(err, exposure.ErrOpen), err
	})
	return node, err
}

// awaitJoinTarget waits until the node that --join names is up, if this node has yet to join.
func (b *bootstrap) awaitJoinTarget(ctx context.Context) error {
	target := b.cfg.MetadataJoin
	if target == "" || b.cfg.Metadata != "embedded" {
		return nil
	}
	if needs, _, _ := embed.NeedsCluster(server.MetadataDir(b.cfg)); !needs {
		return nil // the broker reports a directory that cannot be read
	}
	deadline := time.Now().Add(joinWait)
	return retry(ctx, b.opts.Logger, "waiting for the node to join through", func() (bool, error) {
		responses, err := b.poll(ctx, target)
		if err != nil {
			return false, err
		}
		var op *net.OpError
		switch r := responses[0]; {
		case r.Starting != nil && r.Starting.Instance == b.instance:
			return false, fmt.Errorf("%w: --join %s names this node itself; to start all nodes with one configuration, list them in --seeds", cmdenv.ErrUsage, target)
		case r.Starting != nil:
			return time.Now().Before(deadline), fmt.Errorf("--join %s: that node is still starting", target)
		case errors.As(r.Err, &op) && op.Op == "dial":
			return time.Now().Before(deadline), fmt.Errorf("--join %s: no response: %w; use the HTTP API (default port 9644) of a running node", target, r.Err)
		}
		return false, nil // the request to join explains any other failure
	})
}

func (b *bootstrap) poll(ctx context.Context, addrs ...string) (_ []seeds.Response, err error) {
	scheme, transport := "http", &http.Transport{DisableKeepAlives: true}
	if b.cfg.HTTPSSLKeystoreLocation != "" {
		scheme = "https"
		if transport.TLSClientConfig, err = tidenet.ClientTLS(b.cfg.HTTPSSLTruststoreLocation); err != nil {
			return nil, err
		}
	}
	return seeds.Poll(ctx, &http.Client{Transport: transport}, scheme, addrs), nil
}

// awaitNames makes a node with seeds wait until host names resolve to this machine. A new
// container's name is often missing for a while, or still has its predecessor's address.
func (b *bootstrap) awaitNames(ctx context.Context, hosts ...string) error {
	if len(b.cfg.MetadataSeeds) == 0 {
		return nil
	}
	return retry(ctx, b.opts.Logger, "waiting for this node's name to resolve to this machine", func() (bool, error) {
		for _, host := range hosts {
			if host == "" || net.ParseIP(host) != nil {
				continue
			}
			ln, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
			if err != nil {
				return true, fmt.Errorf("%s: %w; if it is the name of a proxy, set metadata.host", host, err)
			}
			_ = ln.Close()
		}
		return false, nil
	})
}

// awaitSeedNodes waits until as many nodes have joined as there are seeds, so that the first
// mirrored topics get all their replicas.
func (n *node) awaitSeedNodes(ctx context.Context) error {
	return retry(ctx, n.log, "waiting for all seeds before creating the mirror", func() (bool, error) {
		have, want := len(slices.Collect(n.Broker.Image().Nodes())), len(n.Broker.Config().MetadataSeeds)
		if err := n.Broker.Health(); err != nil || have >= want {
			return false, err
		}
		return true, fmt.Errorf("%d of %d nodes have joined", have, want)
	})
}

// retry repeats attempt while it asks for that, and logs the error that it gives as the reason.
func retry(ctx context.Context, log *slog.Logger, waiting string, attempt func() (again bool, err error)) error {
	var logged time.Time
	var reason string
	for pause := retryMin; ; pause = min(pause*3/2, retryMax) {
		again, err := attempt()
		if !again {
			return err
		}
		if since := time.Since(logged); since >= remindEvery || since >= retryMax && err.Error() != reason {
			logged, reason = time.Now(), err.Error()
			log.Warn(waiting, "reason", reason)
		}
		if clock.Sleep(ctx, pause) != nil {
			return fmt.Errorf("%s: %w: %w", waiting, err, ctx.Err())
		}
	}
}
