package log

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// CleanSizesFile says beside the mark of a clean shutdown how many bytes each log
// had. Kafka has no such file, and an older program, which doesn't read it, writes
// a mark with another broker epoch.
const CleanSizesFile = "clean-shutdown-sizes"

// cleanSizes is the content of CleanSizesFile.
type cleanSizes struct {
	Version     int              `json:"version"`
	BrokerEpoch int64            `json:"brokerEpoch"` // as the mark's
	Bytes       map[string]int64 `json:"bytes"`       // of all segments, by the partition folder's name
}

// Short is a log that has fewer bytes than a clean shutdown left.
type Short struct {
	Folder     string // its name in the log directory
	Was, Found int64  // bytes of its segments; found is 0 too where the folder is gone
}

// NoteSizes writes how many bytes each attached log has, before the mark of a clean
// shutdown of registration e, when all logs are closed. Of logs that weren't opened it
// repeats what the last note said.
func (c *DirCheckpoints) NoteSizes(e types.BrokerEpoch) error {
	note := cleanSizes{BrokerEpoch: int64(e), Bytes: map[string]int64{}}
	c.mu.Lock()
	for tp := range c.found {
		if n, ok := c.sizes[tp.String()]; ok {
			note.Bytes[tp.String()] = n
		}
	}
	logs := slices.Collect(maps.Values(c.logs))
	c.mu.Unlock()
	for _, l := range logs {
		note.Bytes[l.o.TopicPartition.String()] = l.View().Size
	}
	return vfs.WriteJSON(c.fs, join(c.dir, CleanSizesFile), note)
}

// Shortened compares the partitions' folders with what the clean shutdown of
// registration e noted, and lists the logs that have lost bytes since, by folder. It looks at
// names and lengths alone: what was written over in place it doesn't see. Without a
// note of that registration nothing can be told. An error says that a folder or the
// note can't be read.
func (c *DirCheckpoints) Shortened(e types.BrokerEpoch) ([]Short, error) {
	name := join(c.dir, CleanSizesFile)
	b, err := vfs.ReadFile(c.fs, name, 1<<30)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var note cleanSizes
	if err := json.Unmarshal(b, &note); err != nil {
		return nil, &CorruptError{File: name, Pos: -1, Reason: "unreadable", Err: err}
	}
	if note.Version != 0 || types.BrokerEpoch(note.BrokerEpoch) != e {
		return nil, nil
	}
	c.mu.Lock()
	c.sizes = note.Bytes
	c.mu.Unlock()
	folders := slices.Sorted(maps.Keys(note.Bytes))
	all, modified := make([]Short, len(folders)), make([]int64, len(folders))
	err = vfs.Each(c.fs, len(folders), func(i int) (err error) {
		s := &all[i]
		if s.Folder, s.Was = folders[i], note.Bytes[folders[i]]; s.Was <= 0 {
			return nil
		}
		if s.Found, modified[i], err = segmentBytes(c.fs, join(c.dir, s.Folder)); err != nil {
			return fmt.Errorf("inspect the segments in %s: %w", s.Folder, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	byFolder := make(map[string]int64, len(folders))
	for i, folder := range folders {
		byFolder[folder] = modified[i]
	}
	c.mu.Lock()
	c.modified = byFolder
	c.mu.Unlock()
	return slices.Clone(slices.DeleteFunc(all, func(s Short) bool { return s.Found >= s.Was })), nil
}

// TakeModified returns, once, the modification times that Shortened has read, by partition directory.
// They are those of the last segments in Unix nanoseconds, and 0 for an empty log.
func (c *DirCheckpoints) TakeModified() map[string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	modified := c.modified
	c.modified = nil
	return modified
}

// segmentBytes returns the total size of a directory's segments, and when the last one was modified.
// Both are 0 if the directory is missing.
func segmentBytes(fsys vfs.FS, dir string) (sum, modified int64, err error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, logSuffix) {
			continue
		}
		info, err := fsys.Stat(join(dir, name))
		if err != nil {
			return 0, 0, err
		}
		sum, modified = sum+info.Size, info.ModTime.UnixNano()
	}
	return sum, modified, nil
}
