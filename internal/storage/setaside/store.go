// Package setaside stores the copies of topics that a mirror's source has deleted. A copy is a directory of hard
// links and two kinds of JSON files, so it needs no open file and no memory (docs/internals/format/set-aside.md).
package setaside

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/vfs"
)

const (
	topicFile    = "topic.json"
	replicaFile  = "replica.json"
	mirrorPrefix = "mirror-"
	removedMark  = ".removed"
	maxFileBytes = 256 << 20
)

// Store is the set-aside copies of one node. Its methods may be called from any goroutine.
type Store struct {
	fs vfs.FS
	// logDirs each have the copies of their own replicas.
	logDirs []string
	// root is the store's directory within the history's.
	root string
	// writingTopic is held while a topic's file is written, which each of its replicas may attempt.
	writingTopic sync.Mutex
}

// New returns the store in a node's log directories.
func New(fsys vfs.FS, logDirs []string) *Store {
	return &Store{fs: fsys, logDirs: logDirs, root: "set-aside"}
}

// NewForCutovers returns a second store, for the copies that a return keeps. Those do not expire.
func NewForCutovers(fsys vfs.FS, logDirs []string) *Store {
	return &Store{fs: fsys, logDirs: logDirs, root: "cutover"}
}

// Key identifies a copy on all nodes.
type Key struct {
	ID types.TopicID `json:"id"`
	// DeletedAt is when the standby noticed the deletion. The copy's age counts from it.
	DeletedAt types.Millis `json:"deletedAt"`
}

// Topic is what a restore needs besides the records.
type Topic struct {
	history.Deletion
	DeletedAt types.Millis `json:"deletedAt"`
	// Record and Placement, which has each partition's replicas, are set in the copy of a cutover.
	Record    *meta.TopicRecord  `json:"record,omitempty"`
	Placement [][]types.BrokerID `json:"placement,omitempty"`
}

// Key returns the key of the topic's copy.
func (t *Topic) Key() Key { return Key{t.ID, t.DeletedAt} }

// Copy is one log directory's part of a copy.
type Copy struct {
	Topic
	Replicas []Replica `json:"replicas"`
}

// Filter selects copies by the names of their directories. The zero value selects all.
type Filter struct {
	// Topics and Keys select any copy if they are empty.
	Topics []string `json:"topics,omitempty"`
	Keys   []Key    `json:"keys,omitempty"`
	// Since and Before bound the time of the deletion. A Before of 0 is no bound.
	Since  types.Millis `json:"since,omitempty"`
	Before types.Millis `json:"before,omitempty"`
}

// entry is the directory of a copy in one log directory.
type entry struct {
	Key
	nameHash string
	dir      string
}

func (s *Store) rootOf(logDir string) string { return filepath.Join(logDir, history.DirName, s.root) }

func (s *Store) mirrorDir(logDir, mirror string) string {
	return filepath.Join(s.rootOf(logDir), mirrorPrefix+url.PathEscape(mirror))
}

// nameHash stands for a topic's name, which can be too long for a directory's.
func nameHash(topic string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(topic))) }

func (s *Store) copyDir(logDir string, t *Topic) string {
	return filepath.Join(s.mirrorDir(logDir, t.Mirror), fmt.Sprintf("%d.%s.%s", t.DeletedAt, t.ID, nameHash(t.Name)))
}

func parseEntry(dir string) (entry, bool) {
	parts := strings.Split(filepath.Base(dir), ".")
	if len(parts) != 3 {
		return entry{}, false
	}
	at, errTime := strconv.ParseInt(parts[0], 10, 64)
	id, errID := types.ParseTopicID(parts[1])
	return entry{Key{id, types.Millis(at)}, parts[2], dir}, errTime == nil && errID == nil
}

func (f Filter) selects(e entry) bool {
	hasName := func(topic string) bool { return nameHash(topic) == e.nameHash }
	return e.DeletedAt >= f.Since && (f.Before == 0 || e.DeletedAt < f.Before) &&
		(len(f.Topics) == 0 || slices.ContainsFunc(f.Topics, hasName)) &&
		(len(f.Keys) == 0 || slices.Contains(f.Keys, e.Key))
}

// paths returns what a directory contains, which is nothing if it does not exist.
func (s *Store) paths(dir string) ([]string, error) {
	names, err := s.fs.List(dir)
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names, vfs.IgnoreAbsent(err)
}

// entries returns the selected directories, newest first, and those whose removal was interrupted.
func (s *Store) entries(mirror string, f Filter) (list []entry, leftovers []string, faults error) {
	for _, logDir := range s.logDirs {
		dirs, err := s.paths(s.mirrorDir(logDir, mirror))
		faults = errors.Join(faults, err)
		for _, dir := range dirs {
			if strings.HasSuffix(dir, removedMark) {
				leftovers = append(leftovers, dir)
			} else if e, ok := parseEntry(dir); ok && f.selects(e) {
				list = append(list, e)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b entry) int { return cmp.Compare(b.DeletedAt, a.DeletedAt) })
	return list, leftovers, faults
}

func (s *Store) readJSON(name string, into any) error {
	text, err := vfs.ReadFile(s.fs, name, maxFileBytes)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// List returns at most limit of the newest selected copies. The error is for those that cannot be read.
func (s *Store) List(mirror string, f Filter, limit int) (copies []Copy, faults error) {
	entries, _, faults := s.entries(mirror, f)
	for _, e := range entries {
		if len(copies) == limit {
			break
		}
		var c Copy
		err := s.readJSON(filepath.Join(e.dir, topicFile), &c.Topic)
		if err != nil {
			faults = errors.Join(faults, vfs.IgnoreAbsent(err)) // absent: its topic has not been deleted here
			continue
		}
		if len(f.Topics) > 0 && !slices.Contains(f.Topics, c.Name) {
			continue
		}
		c.Replicas, err = s.replicas(e.dir)
		faults = errors.Join(faults, err)
		copies = append(copies, c)
	}
	return copies, faults
}

// Has reports whether a directory's name is selected.
func (s *Store) Has(mirror string, f Filter) bool {
	entries, leftovers, _ := s.entries(mirror, f) // nothing can be done with a directory that cannot be listed
	return len(entries)+len(leftovers) > 0
}

// Keys returns those of a mirror's copies, including unfinished ones.
func (s *Store) Keys(mirror string) (keys []Key) {
	entries, _, _ := s.entries(mirror, Filter{}) // nothing can be done with a directory that cannot be listed
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys
}

// Remove deletes the selected copies.
func (s *Store) Remove(mirror string, f Filter) error {
	entries, leftovers, faults := s.entries(mirror, f)
	for _, dir := range leftovers {
		faults = errors.Join(faults, s.fs.RemoveAll(dir))
	}
	for _, e := range entries {
		var t Topic
		isKnown := len(f.Topics) > 0 && s.readJSON(filepath.Join(e.dir, topicFile), &t) == nil
		if isKnown && !slices.Contains(f.Topics, t.Name) { // another name has the same hash
			continue
		}
		faults = errors.Join(faults, s.remove(e.dir))
	}
	return faults
}

// remove renames a directory first, so that nothing is restored from a part of it.
func (s *Store) remove(dir string) error {
	if err := s.fs.Rename(dir, dir+removedMark); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(s.fs.SyncDir(filepath.Dir(dir)), s.fs.RemoveAll(dir+removedMark))
}

// Mirrors returns the names of the mirrors that have had copies here.
func (s *Store) Mirrors() (names []string) {
	for _, logDir := range s.logDirs {
		dirs, _ := s.paths(s.rootOf(logDir)) // nothing can be removed from a directory that cannot be listed
		for _, dir := range dirs {
			escaped, isMirror := strings.CutPrefix(filepath.Base(dir), mirrorPrefix)
			if name, err := url.PathUnescape(escaped); isMirror && err == nil && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}
