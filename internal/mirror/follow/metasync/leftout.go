package metasync

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// filteredOut lists the source's own topics that a filter does not select, sorted.
func filteredOut(md *source.Metadata, f *mirrorconfig.Filter) (names []string) {
	for _, t := range md.Topics {
		if !t.Internal && !mirrorconfig.IsBrokersOwn(t.Name) && !f.IsPlatforms(t.Name) && !f.Topic(t.Name) {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

// rememberLeftOut stores those topics in the mirror's record, so that they are known once the source is lost.
func (syncer *Syncer) rememberLeftOut(ctx context.Context, md *source.Metadata) error {
	link, image := syncer.link, syncer.link.Node.Image()
	e, ok := image.Mirror(link.Name)
	if !ok || !syncer.writesSecurity(image) {
		return nil
	}
	f := link.Filter()
	names := slices.DeleteFunc(filteredOut(md, f), func(name string) bool { return f.LeavesOut(md, name) })
	if slices.Equal(names, e.Record.LeftOut) {
		return nil
	}
	return link.Update(ctx, link.Name, func(rec *meta.MirrorRecord) error {
		if link.Fits(rec) {
			rec.LeftOut = names
		}
		return nil
	})
}
