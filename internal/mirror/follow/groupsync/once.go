package groupsync

import "context"

// SyncOnce runs one round now, for the groups that this node coordinates.
func (g *Syncer) SyncOnce(ctx context.Context) error {
	_, err := g.sync(ctx, false)
	return err
}
