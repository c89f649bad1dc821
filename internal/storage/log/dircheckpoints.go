package log

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// Names of the checkpoint files of a log directory; all but the last are Kafka's.
const (
	RecoveryPointFile = "recovery-point-offset-checkpoint"
	HighWatermarkFile = "replication-offset-checkpoint"
	LogStartFile      = "log-start-offset-checkpoint"
	CleanerFile       = "cleaner-offset-checkpoint"
	EvidenceFile      = "cleaner-evidence-checkpoint"
)

// Marked is what a log directory's checkpoint files say of one partition.
type Marked struct{ RecoveryPoint, HighWatermark, LogStart, Cleaned, Evidence types.Offset }

// DirCheckpoints are the checkpoint files of one log directory. The attached
// logs are asked for their marks at the moment of writing, and one write
// follows the other: an older picture never replaces a newer one. All methods
// may be called from any goroutine.
type DirCheckpoints struct {
	fs  vfs.FS
	dir string
	// HadRecoveryPoints is false if their file was absent or unreadable at the open.
	HadRecoveryPoints bool

	mu    sync.Mutex // guards the following
	logs  map[types.TopicPartition]*Log
	found map[types.TopicPartition]Marked // lines read at open, of logs not attached yet
	// gone are partitions that the files may still name and that are no more. A log
	// of the same name must not be taken for one of them (Begin).
	gone  map[types.TopicPartition]bool
	sizes map[string]int64 // as the clean shutdown before the open noted them (Shortened)
	// modified is kept from Shortened until TakeModified.
	modified map[string]int64
	// reorder is set when logs or found have changed since rows was built.
	reorder bool

	writes  dirfiles.GroupCommit[*Log] // its writing lock guards the following
	rows    []markedRow                // of the last write, sorted
	content [5][]byte                  // of each file, as last written
	encoded [5][]byte                  // of each file, from rows; nil if a mark has changed since
}

// checkpointFiles are the files with the mark that each holds.
var checkpointFiles = [5]struct {
	name string
	mark func(*Marked) *types.Offset
}{
	{RecoveryPointFile, func(m *Marked) *types.Offset { return &m.RecoveryPoint }},
	{HighWatermarkFile, func(m *Marked) *types.Offset { return &m.HighWatermark }},
	{LogStartFile, func(m *Marked) *types.Offset { return &m.LogStart }},
	{CleanerFile, func(m *Marked) *types.Offset { return &m.Cleaned }},
	{EvidenceFile, func(m *Marked) *types.Offset { return &m.Evidence }},
}

// OpenCheckpoints reads a log directory's checkpoint files. A file that is
// absent counts as empty. One that can't be read does, too, and is named in
// problems: without recovery points every log is checked whole, without high
// watermarks they begin at the log start, but without log starts deleted
// records may come back, so that the caller should tell the operator.
func OpenCheckpoints(fsys vfs.FS, dir string) (c *DirCheckpoints, problems []error, err error) {
	c = &DirCheckpoints{fs: fsys, dir: dir, reorder: true, logs: map[types.TopicPartition]*Log{}, found: map[types.TopicPartition]Marked{}, gone: map[types.TopicPartition]bool{}}
	for i, file := range checkpointFiles {
		name := join(dir, file.name)
		b, err := vfs.ReadFile(fsys, name, 1<<30)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		lines, err := ParseOffsets(b)
		if err != nil {
			problems = append(problems, &CorruptError{File: name, Pos: -1, Reason: "unreadable", Err: err})
			continue
		}
		c.content[i] = b
		c.HadRecoveryPoints = c.HadRecoveryPoints || file.name == RecoveryPointFile
		for _, l := range lines {
			m := c.found[l.TopicPartition]
			*file.mark(&m) = l.Offset
			c.found[l.TopicPartition] = m
		}
	}
	return c, problems, nil
}

// Get is what the files said of a partition when they were opened; zeros if
// nothing. It is what Options of Open take.
func (c *DirCheckpoints) Get(tp types.TopicPartition) Marked {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.found[tp]
}

// WithRecords lists the partitions of which the files said, when they were opened,
// that readers had seen records, and whose log is not attached.
func (c *DirCheckpoints) WithRecords() []types.TopicPartition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []types.TopicPartition
	for tp, m := range c.found {
		if m.HighWatermark > max(m.LogStart, 0) {
			out = append(out, tp)
		}
	}
	slices.SortFunc(out, func(a, b types.TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// Attach makes a log's marks part of the files from the next write on.
func (c *DirCheckpoints) Attach(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reorder = c.reorder || c.logs[l.o.TopicPartition] != l
	c.logs[l.o.TopicPartition] = l
	delete(c.found, l.o.TopicPartition)
}

// Put makes marks part of the files from the next write on, for a partition whose
// log is still to be opened: a fork. Forget takes them back while it isn't.
func (c *DirCheckpoints) Put(tp types.TopicPartition, m Marked) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.found[tp], c.reorder = m, true
}

// Forget forgets marks that no open log stands behind.
func (c *DirCheckpoints) Forget(tp types.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.found, tp)
	c.gone[tp], c.reorder = true, true
}

// Detach forgets a partition, whose log was deleted.
func (c *DirCheckpoints) Detach(tp types.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.logs, tp)
	delete(c.found, tp)
	c.gone[tp], c.reorder = true, true
}

// Begin is called before a log is made in a folder that isn't there yet. What the
// files say of that name is about a deleted one: a log start of it would take the
// new records with it at the next open. It is off the disk when Begin returns.
func (c *DirCheckpoints) Begin(tp types.TopicPartition) error {
	c.mu.Lock()
	_, stale := c.found[tp]
	stale = stale || c.gone[tp]
	delete(c.found, tp)
	if stale {
		c.gone[tp], c.reorder = true, true
	}
	c.mu.Unlock()
	if !stale {
		return nil
	}
	return c.Write()
}

// Write writes the files whose content has changed and syncs them. Requests
// that wait while one write is under way are served by one common write.
func (c *DirCheckpoints) Write() error {
	return c.writes.Do(nil, c.write)
}

// write stores the present marks of the logs. A nil one stands for all.
func (c *DirCheckpoints) write(logs []*Log) error {
	contents, updated, gone := c.collect(logs)
	for i, file := range checkpointFiles {
		if bytes.Equal(contents[i], c.content[i]) {
			continue
		}
		if err := vfs.WriteAtomic(c.fs, join(c.dir, file.name), contents[i]); err != nil {
			return err
		}
		c.content[i] = contents[i]
	}
	for _, r := range updated {
		r.log.storedStart.Store(int64(r.marks.LogStart))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, tp := range gone {
		delete(c.gone, tp)
	}
	return nil
}

// Lower writes the files after a log's marks fell (R1 step 4); the log is
// attached if it isn't yet. Other logs may keep the marks of the last write.
func (c *DirCheckpoints) Lower(l *Log) error {
	c.Attach(l)
	return c.writes.Do(l, c.write)
}

// markedRow is one partition in the files.
type markedRow struct {
	tp    types.TopicPartition
	log   *Log // nil if it is not attached
	marks Marked
}

// listRowsLocked builds rows anew, without the marks of attached logs.
func (c *DirCheckpoints) listRowsLocked() {
	c.reorder, c.rows, c.encoded = false, nil, [5][]byte{}
	for tp, l := range c.logs {
		c.rows = append(c.rows, markedRow{tp: tp, log: l})
	}
	for tp, m := range c.found {
		if c.logs[tp] == nil {
			c.rows = append(c.rows, markedRow{tp: tp, marks: m})
		}
	}
	slices.SortFunc(c.rows, func(a, b markedRow) int { return a.compare(b.tp) })
}

func (r markedRow) compare(tp types.TopicPartition) int {
	return cmp.Or(strings.Compare(r.tp.Topic, tp.Topic), cmp.Compare(r.tp.Partition, tp.Partition))
}

// rowsOf returns the rows of the logs that are attached, or of all attached logs.
func (c *DirCheckpoints) rowsOf(logs []*Log, all bool) (rows []*markedRow) {
	if all {
		rows = make([]*markedRow, 0, len(c.rows))
		for i := range c.rows {
			if c.rows[i].log != nil {
				rows = append(rows, &c.rows[i])
			}
		}
		return rows
	}
	for _, l := range logs {
		if i, found := slices.BinarySearchFunc(c.rows, l.o.TopicPartition, markedRow.compare); found && c.rows[i].log != nil {
			rows = append(rows, &c.rows[i])
		}
	}
	return rows
}

// collect returns the contents to write, the rows that it has read anew, and the partitions that are no longer named.
// A failback writes the files for every few partitions, so it does not read or sort the others each time.
func (c *DirCheckpoints) collect(logs []*Log) (contents [5][]byte, updated []*markedRow, gone []types.TopicPartition) {
	c.mu.Lock()
	for tp := range c.gone {
		if c.logs[tp] == nil {
			gone = append(gone, tp)
		}
	}
	all := c.reorder || slices.Contains(logs, nil)
	if c.reorder {
		c.listRowsLocked()
	}
	c.mu.Unlock()
	updated = c.rowsOf(logs, all)
	for _, r := range updated {
		c.update(r)
	}
	for i := range checkpointFiles {
		if c.encoded[i] == nil {
			c.encoded[i] = c.encode(i)
		}
	}
	return c.encoded, updated, gone
}

// encode returns the content of one file, or nil if it need not exist.
func (c *DirCheckpoints) encode(i int) []byte {
	file, lines := checkpointFiles[i], 0
	listsZero := file.name == RecoveryPointFile || file.name == HighWatermarkFile // as in Kafka
	for k := range c.rows {
		if listsZero || *file.mark(&c.rows[k].marks) != 0 {
			lines++
		}
	}
	if lines == 0 && file.name == EvidenceFile && c.content[i] == nil {
		return nil // the directory then has only Kafka's files
	}
	b := appendHeader(make([]byte, 0, len(c.content[i])*17/16), lines)
	for k := range c.rows {
		if o := *file.mark(&c.rows[k].marks); listsZero || o != 0 {
			b = appendLine(b, CheckpointLine{c.rows[k].tp, o})
		}
	}
	return b
}

// update reads a row's marks from its log, and discards the encoding of each file that they change.
func (c *DirCheckpoints) update(r *markedRow) {
	marks := r.log.marked()
	if marks == r.marks {
		return
	}
	old := r.marks
	r.marks = marks
	for i, file := range checkpointFiles {
		if *file.mark(&old) != *file.mark(&r.marks) {
			c.encoded[i] = nil
		}
	}
}

// marked are the log's marks as the files hold them.
func (l *Log) marked() Marked {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Marked{l.marks.recovery, l.marks.high, l.marks.start, max(l.cleaned, l.beyond), l.evidence}
}
