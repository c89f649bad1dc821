package preview

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Candidates is what a start of a mirror may take of this node's partitions: those
// whose topic the source has and the mirror's expressions fit.
type Candidates struct {
	Settings *config.Mirror
	List     []host.LedPartition
	Seen     *copier.SourceView
	Done     func()
}

// FindCandidates looks at the source for the partitions led here that a start would take.
func FindCandidates(ctx context.Context, env *host.Env, p peer.Request) (*Candidates, error) {
	return FindCandidatesExcept(ctx, env, p, func(host.LedPartition) bool { return false })
}

// FindCandidatesExcept lists the same partitions, but does not query the source for those that skip selects.
func FindCandidatesExcept(ctx context.Context, env *host.Env, p peer.Request, skip func(host.LedPartition) bool) (*Candidates, error) {
	image, e := awaitMirror(ctx, env, p.Mirror)
	if e == nil {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, p.Mirror)
	}
	f, err := mirrorconfig.NewFilter(e.Record)
	if err != nil {
		return nil, err
	}
	s, err := mirrorconfig.SettingsOf(env.Config.Mirror, e.Record.Settings)
	if err != nil {
		return nil, err
	}
	client, done, err := env.ClientOf(e.Record)
	if err != nil {
		return nil, err
	}
	md, err := client.Metadata(ctx, nil)
	if err != nil {
		done()
		return nil, err
	}
	there := map[string]bool{}
	for i := range md.Topics {
		there[md.Topics[i].Name] = fits(f, md, &md.Topics[i])
	}
	list := env.LedHere(image, func(t *meta.Topic, e *meta.Partition) bool {
		return there[t.Record.Name] && p.Names(t.Record.Name) && !t.Record.Internal && !host.IsRunningMirror(image, e.Record, p.Mirror)
	})
	seen := copier.ViewSource(ctx, env, s, client, md, slices.DeleteFunc(slices.Clone(list), skip))
	return &Candidates{Settings: s, List: list, Seen: seen, Done: done}, nil
}

// awaitMirror gives a mirror and the image that has it, nil if there is none. The node that asks
// for a part of a verb knows the mirror; this one's image may be a moment behind.
func awaitMirror(ctx context.Context, env *host.Env, name string) (*meta.Image, *meta.Mirror) {
	ctx, cancel := clock.WithTimeout(ctx, host.RunTimeout)
	defer cancel()
	for {
		image := env.Node.Image()
		e, ok := image.Mirror(name)
		switch {
		case ok:
			return image, e
		case !host.Sleep(ctx, 10*time.Millisecond):
			return image, nil
		}
	}
}

// fits reports whether a mirror copies a topic of its source.
func fits(f *mirrorconfig.Filter, md *source.Metadata, t *source.Topic) bool {
	return t.Code == 0 && !t.Internal && len(t.Partitions) > 0 && f.Topic(t.Name) && !f.LeavesOut(md, t.Name)
}

// PolicyOf is what core/mirror must know of a partition for a start.
func PolicyOf(env *host.Env, l host.LedPartition, c *Candidates) core.Policy {
	me, s, topicID := env.Node.Me(), c.Settings, l.ID.Topic
	if atSource := c.Seen.TopicID(l.Name); host.WasAddedTo(env.Node.Image(), l.ID, atSource) {
		topicID = atSource
	}
	return core.Policy{
		ClusterID: env.Node.ClusterID(), TopicID: topicID, Me: me.ID, BrokerEpoch: me.Epoch,
		EpochHeadroom: s.EpochHeadroom, ContinueOverGaps: s.GapPolicy == "continue", Rules: env.Rules.Core,
	}
}
