package renumber

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// Store is a node's directory of offset tables.
type Store struct {
	FS  vfs.FS
	Dir string
}

func topicDir(series string, topic types.TopicID) string {
	return fmt.Sprintf("%x-%s", int64(writeback.ProducersOf(series))>>32, topic)
}

// Open returns the copy of a local partition, as far as this node has verified it.
func (s Store) Open(series string, topic types.TopicID, partition int32, plan meta.ReturnPartition) (*Copy, error) {
	path := filepath.Join(s.Dir, topicDir(series, topic), fmt.Sprint(partition))
	t, err := OpenTable(s.FS, path, Point{plan.From(), plan.Begin})
	if err != nil {
		return nil, err
	}
	return &Copy{
		Table: t, Producer: writeback.ProducersOf(series).Plain(), Goal: plan.Goal - plan.Map.Shift(),
		Progress: func() {}, uncounted: t.End.Kafka,
	}, nil
}

// Prune removes the tables that no mirror refers to.
func (s Store) Prune(image func() *meta.Image) error {
	names, err := s.FS.List(s.Dir) // first, so that the image knows of every table
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	used := map[string]bool{}
	for e := range image().Mirrors() {
		for _, t := range e.Record.Renumbered {
			used[topicDir(t.Series, t.ID)] = true
		}
		for _, ret := range []*meta.Return{e.Record.Return, e.Record.SourceRestore} {
			if ret == nil {
				continue
			}
			for _, t := range slices.Concat(ret.Topics, ret.Earlier) {
				used[topicDir(ret.SeriesOf(&t), t.ID)] = true
			}
		}
	}
	for _, name := range names {
		if !used[name] {
			err = errors.Join(err, s.FS.RemoveAll(filepath.Join(s.Dir, name)))
		}
	}
	return err
}
