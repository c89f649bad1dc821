package source

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// fallbacks lists the remembered addresses that are not among those tried first. An unpinned
// client has none, because it could not recognize its cluster.
func (c *Client) fallbacks(first []string) []string {
	c.mu.Lock()
	clusterID := c.clusterID
	c.mu.Unlock()
	if c.remembered == nil || clusterID == "" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.remembered(clusterID)), func(address string) bool { return slices.Contains(first, address) })
}

// ProbeBootstrap returns nil if a new connection to any configured address reaches the cluster.
func (c *Client) ProbeBootstrap(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(c.cfg.Bootstrap))
	var work sync.WaitGroup
	for i, address := range c.cfg.Bootstrap {
		work.Go(func() {
			cn, err := connect(ctx, c.cfg, c.agent, address, purposeRequests)
			if err == nil {
				err = c.identify(ctx, cn)
				cn.close()
			}
			if errs[i] = err; err == nil {
				cancel()
			}
		})
	}
	work.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
