package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// ErrNoHistory is matched by the error for a time that this node has no record of.
var ErrNoHistory = errors.New("no history of that time")

// Past is what this node had recorded of one mirror at one time.
type Past struct {
	// Changed is when the node had last written a frame.
	Changed types.Millis

	store  *Store
	mirror string
	at     types.Millis
	state  map[string]string
}

// At reads the state at a time. Inside a gap it returns a GapError, together with the last state
// before it if there is one.
func (s *Store) At(mirror string, at types.Millis) (*Past, error) {
	s.Record() // a truncation must be known before it can be avoided
	s.mu.Lock()
	reader, gaps := s.journal.reader(), s.gaps(mirror)
	s.mu.Unlock()
	state, changed, err := reader.stateAt(at)
	switch {
	case err != nil:
		return nil, err
	case changed == 0:
		return nil, ErrNoHistory
	}
	past := &Past{Changed: changed, store: s, mirror: mirror, at: at, state: state}
	if gap, inside := gapAt(gaps, at); inside {
		return past, GapError{gap}
	}
	return past, nil
}

// Watched reports whether the node recorded its gaps at that time.
func (p *Past) Watched() bool { return p.state[watchedKeys+p.mirror] != "" }

// Stale returns when a subject had last been read from the source, if that was long before. 0 means never.
func (p *Past) Stale(subject Subject) (since types.Millis, stale bool) {
	value, stale := p.state[poll{p.mirror, subject}.staleKey()]
	at, _ := strconv.ParseInt(value, 10, 64)
	return types.Millis(at), stale
}

// Topics returns the mirrored topics, by name.
func (p *Past) Topics() (topics []Topic) {
	for _, value := range withPrefix(p.state, topicKeys) {
		var t Topic
		if json.Unmarshal([]byte(value), &t) == nil && t.Mirror == p.mirror {
			topics = append(topics, t)
		}
	}
	slices.SortFunc(topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics
}

// EachOffset calls f for every committed offset.
func (p *Past) EachOffset(f func(group string, at Position, o Offset)) {
	eachOffset(p.state, p.mirror, func(id groupID, at Position, o Offset) { f(id.name, at, o) })
}

// ACLs returns the source's ACLs, and false if they had not been read.
func (p *Past) ACLs() ([]acl.Binding, bool) {
	value, known := p.state[aclKeys+p.mirror]
	return decodeACLs(value), known
}

// Extent is what one node can restore of a partition.
type Extent struct {
	Start types.Offset `json:"start"`
	// High was the high watermark. End is lower if the log has been truncated since.
	High types.Offset `json:"high"`
	End  types.Offset `json:"end"`
	// LastEpoch is the highest leader epoch that the log had.
	LastEpoch     types.LeaderEpoch `json:"lastEpoch"`
	Transactional bool              `json:"transactional,omitempty"`
	Unchecked     bool              `json:"unchecked,omitempty"`
	OutOfSync     bool              `json:"outOfSync,omitempty"`
	// Compacted is set if the log has been compacted, then or since.
	Compacted bool `json:"compacted,omitempty"`
	// Cleaned is how far compaction had reached.
	Cleaned types.Offset `json:"cleaned,omitempty"`
	// Bytes estimates the size of the records from Start to End.
	Bytes int64 `json:"bytes,omitempty"`
}

// pastReplica is a replica's earlier state, and what has happened to it since.
type pastReplica struct {
	mark
	epochs    []epoch.Entry
	outOfSync bool
	// truncated is the lowest offset whose record has been replaced.
	truncated types.Offset
	open      Log
	removals  *removalStore
	id        meta.PartitionID
}

// ErrNotHeld is the error for a partition of which the node had no replica.
var ErrNotHeld = errors.New("this node had no replica of the partition")

func (p *Past) replica(id meta.PartitionID) (*pastReplica, error) {
	s, key := p.store, partitionKey(id)
	m, held := decodeMark(p.state[markKeys+key])
	var then replicaInfo
	if !held || json.Unmarshal([]byte(p.state[replicaKeys+key]), &then) != nil {
		return nil, ErrNotHeld
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.replica(id)
	if r.info.Since == 0 || p.at < r.info.Since || r.info.Purging {
		return nil, ErrNoHistory
	}
	past := &pastReplica{mark: m, epochs: then.Epochs, outOfSync: then.OutOfSync, truncated: 1<<63 - 1, removals: s.removals, id: id}
	for _, t := range r.info.Truncations {
		if !slices.Contains(then.Truncations, t) {
			past.truncated = min(past.truncated, t.Offset)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	past.open = r.open
	return past, nil
}

// versions returns the segments that have left the log since, in that order, and then the present ones.
func (r *pastReplica) versions() (list []log.Version) {
	var present []log.Version
	if r.open.Log != nil {
		present = append(present, r.open.Version()) // first, so that a concurrent removal is seen twice instead of never
	}
	for _, removal := range r.removals.of(r.id) {
		if removal.at > r.Removal {
			list = append(list, removal.Version)
		}
	}
	return append(list, present...)
}

// cover picks the oldest version of each segment from start on, and returns how far towards end they reach.
func (r *pastReplica) cover(versions []log.Version, start, end types.Offset) (parts []log.PastSegment, reached types.Offset, err error) {
	end = max(start, min(end, r.truncated))
	for reached = start; reached < end; {
		v, s, found := oldestWith(versions, reached)
		switch {
		case !found && r.open.Log != nil && reached == r.open.View().LogEnd:
			return parts, reached, nil // truncated, and not written again yet
		case !found || len(parts) > 0 && s.Base != reached || s.Base < max(v.Cleaned, r.Cleaned) && v.Cleaned != r.Cleaned:
			return nil, 0, fmt.Errorf("the segment with offset %d is no longer in the history", reached)
		}
		parts, reached = append(parts, log.PastSegment{Dir: v.Dir, SegmentFile: s}), s.End
		if committed := max(v.High, r.High); committed < min(reached, end) {
			return parts, committed, nil
		}
	}
	return parts, end, nil
}

func oldestWith(versions []log.Version, o types.Offset) (log.Version, log.SegmentFile, bool) {
	for _, v := range versions {
		i, _ := slices.BinarySearchFunc(v.Segments, o+1, func(s log.SegmentFile, o types.Offset) int { return int(min(max(s.End-o, -1), 1)) })
		if i < len(v.Segments) && v.Segments[i].Base <= o {
			return v, v.Segments[i], true
		}
	}
	return log.Version{}, log.SegmentFile{}, false
}

// Extent returns what this node can restore of a partition. Start and High are set also with an error.
func (p *Past) Extent(id meta.PartitionID) (Extent, error) {
	r, err := p.replica(id)
	if err != nil {
		m, _ := decodeMark(p.state[markKeys+partitionKey(id)])
		return Extent{Start: m.Start, High: m.High}, err
	}
	e := Extent{Start: r.Start, High: r.High, LastEpoch: types.NoLeaderEpoch, Unchecked: r.Unchecked, OutOfSync: r.outOfSync}
	if n := len(r.epochs); n > 0 {
		e.LastEpoch = r.epochs[n-1].Epoch
	}
	e.Cleaned = r.Cleaned
	versions := r.versions()
	e.Transactional = slices.ContainsFunc(versions, func(v log.Version) bool { return v.Transactional })
	e.Compacted = r.Cleaned > 0 || slices.ContainsFunc(versions, func(v log.Version) bool { return v.Cleaned > 0 })
	var parts []log.PastSegment
	parts, e.End, err = r.cover(versions, r.Start, r.High)
	for _, s := range parts {
		share := float64(min(s.End, e.End)-max(s.Base, e.Start)) / float64(s.End-s.Base)
		e.Bytes += int64(share * float64(s.Size))
	}
	return e, err
}

// Fork returns the log directory for a fork of a partition with the offsets from start to end,
// and the function that creates it there. end may come from a replica that was ahead of this one.
func (p *Past) Fork(ctx context.Context, id meta.PartitionID, start, end types.Offset) (logDir string, create func(log.Fork) (log.Marked, error), err error) {
	r, err := p.replica(id)
	if err != nil {
		return "", nil, err
	}
	logDir = p.store.o.LogDirs[0]
	if removals := r.removals.of(id); r.open.Log != nil {
		logDir = filepath.Dir(r.open.Dir())
	} else if len(removals) > 0 {
		logDir = removals[len(removals)-1].logDir
	}
	fork := &log.PastFork{Start: start, End: end, Epochs: r.epochs}
	return logDir, func(f log.Fork) (log.Marked, error) {
		link := func() error { return p.link(r, fork, f.Dir) }
		if r.open.Log != nil {
			err = r.open.Do(ctx, link)
		} else {
			err = link()
		}
		if err != nil {
			return log.Marked{}, err
		}
		return fork.Finish(p.store.o.FS, f)
	}, nil
}

// link runs as the log's owner, if there is a log.
func (p *Past) link(r *pastReplica, fork *log.PastFork, dir string) error {
	parts, reached, err := r.cover(r.versions(), fork.Start, fork.End)
	if n := len(parts); err == nil && n > 0 && parts[n-1].Active && r.open.Log != nil && parts[n-1].Dir == r.open.Dir() {
		if err = r.open.Roll(); err == nil { // a linked file is never written
			parts, reached, err = r.cover(r.versions(), fork.Start, fork.End)
		}
	}
	switch {
	case err != nil:
		return err
	case reached < fork.End:
		return fmt.Errorf("this replica cannot end at offset %d", fork.End)
	}
	fork.Parts = parts
	return fork.Link(p.store.o.FS, dir)
}
