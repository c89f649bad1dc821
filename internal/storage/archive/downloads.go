package archive

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

const (
	// downloadInUseMs is how long a download is safe from another after its last use.
	downloadInUseMs types.Millis = 15_000
	// downloadKeptMs is how long an interrupted download can be resumed.
	downloadKeptMs types.Millis = 24 * 3600 * 1000
)

// Request names partitions of one point.
type Request struct {
	Archive string `json:"archive"`
	// Manifests are the point's Used.
	Manifests  []string              `json:"manifests"`
	Partitions []catalog.PartitionID `json:"partitions"`
	// AcceptHoles leaves out the records of lost objects, which otherwise end the download.
	AcceptHoles bool `json:"acceptHoles,omitempty"`
	// Ends, with AcceptHoles, are where the partitions will be forked, which can be in a hole.
	Ends map[catalog.PartitionID]types.Offset `json:"ends,omitempty"`
}

// Request returns the request for some of the point's partitions.
func (p *Point) Request(partitions []catalog.PartitionID) Request {
	r := Request{Archive: p.Archive, Partitions: partitions}
	for _, n := range p.Used {
		r.Manifests = append(r.Manifests, n.String())
	}
	return r
}

// Key identifies the request's download.
func (r Request) Key() string {
	r.AcceptHoles, r.Ends = false, nil // accepting holes resumes the same download
	return digest(r)
}

func digest(value any) string {
	text, _ := json.Marshal(value) // plain structs
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:12])
}

// Progress is how far a download has come. Total is an estimate.
type Progress struct {
	Done  bool  `json:"done"`
	Bytes int64 `json:"bytes"`
	Total int64 `json:"total"`
	// Holes are set once it is done.
	Holes []Hole `json:"holes,omitempty"`
}

// DownloadOptions are what Downloads needs of its node.
type DownloadOptions struct {
	Bucket bucket.Bucket
	FS     vfs.FS
	// LogDirs returns the log directories that work.
	LogDirs func() []string
	// Dir is where downloads go, relative to a log directory.
	Dir string
	// LogConfig returns the segment settings for a topic's configs.
	LogConfig func(configs map[string]string) log.Config
	Now       func() types.Millis
}

// Downloads builds the logs of archived partitions on this node, for one request at a time. A download
// continues in the background, and resumes from its files after a restart.
type Downloads struct {
	o DownloadOptions

	mu      sync.Mutex // guards the following
	current *download
	used    types.Millis
	closed  bool
}

type download struct {
	key          string
	acceptHoles  bool
	cancel       context.CancelFunc
	bytes, total atomic.Int64
	// logs, holes and err are valid once done is closed.
	done  chan struct{}
	logs  map[catalog.PartitionID]*stagedLog
	holes []Hole
	err   error
}

// NewDownloads starts nothing.
func NewDownloads(o DownloadOptions) *Downloads { return &Downloads{o: o, used: o.Now()} }

// Run deletes abandoned downloads until ctx ends, and then stops the current one.
func (d *Downloads) Run(ctx context.Context) {
	ticker := time.NewTicker(time.Hour)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			d.expire()
		case <-ctx.Done():
			d.mu.Lock()
			defer d.mu.Unlock()
			d.closed = true
			d.stop()
			return
		}
	}
}

func (d *Downloads) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.o.Now()-d.used > downloadKeptMs {
		d.stop()
		_ = d.removeExcept(nil) // the next tick tries again
	}
}

// stop ends the current download and keeps its files. The caller holds mu.
func (d *Downloads) stop() {
	if d.current != nil {
		d.current.cancel()
		<-d.current.done
		d.current = nil
	}
}

// Poll starts a download unless it is running, waits a while for it, and returns its progress.
// After an error, the next call resumes it.
func (d *Downloads) Poll(ctx context.Context, r Request, wait time.Duration) (Progress, error) {
	job, err := d.start(r)
	if err != nil {
		return Progress{}, err
	}
	var p Progress
	select {
	case <-job.done:
		p.Done, p.Holes, err = job.err == nil, job.holes, job.err
	case <-time.After(wait):
	case <-ctx.Done():
		return Progress{}, ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil && d.current == job {
		d.stop()
	}
	p.Bytes, p.Total = job.bytes.Load(), job.total.Load()
	return p, err
}

func (d *Downloads) start(r Request) (*download, error) {
	key := r.Key()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.closed:
		return nil, errors.New("the node is shutting down")
	case d.current != nil && d.current.key == key && d.current.acceptHoles == r.AcceptHoles:
	case d.current != nil && d.current.key != key && d.o.Now()-d.used < downloadInUseMs:
		return nil, fmt.Errorf("another restore is downloading from the archive; try again %d seconds after it has ended", downloadInUseMs/1000)
	default:
		d.stop()
		ctx, cancel := context.WithCancel(context.Background())
		job := &download{key: key, acceptHoles: r.AcceptHoles, cancel: cancel, done: make(chan struct{})}
		d.current = job
		go func() { // stop waits for it
			defer close(job.done)
			job.err = d.download(ctx, job, r)
		}()
	}
	d.used = d.o.Now()
	return d.current, nil
}

// Release deletes a download's files, or those from before a restart. Forks keep their own links to them.
func (d *Downloads) Release(key string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil && d.current.key != key {
		return nil
	}
	d.stop()
	return d.removeExcept(nil)
}

func (d *Downloads) removeExcept(keep map[string]bool) (err error) {
	for _, logDir := range d.o.LogDirs() {
		dir := filepath.Join(logDir, d.o.Dir)
		names, _ := d.o.FS.List(dir) // usually absent
		for _, name := range names {
			if path := filepath.Join(dir, name); !keep[path] {
				err = errors.Join(err, d.o.FS.RemoveAll(path))
			}
		}
	}
	return err
}

// Downloaded is a finished download, from which partitions are forked.
type Downloaded struct {
	fs   vfs.FS
	logs map[catalog.PartitionID]*stagedLog
}

// Finished returns the download with a key, if it has succeeded.
func (d *Downloads) Finished(key string) (Downloaded, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if job := d.current; job != nil && job.key == key {
		select {
		case <-job.done:
			d.used = d.o.Now()
			return Downloaded{d.o.FS, job.logs}, job.err
		default:
		}
	}
	return Downloaded{}, errors.New("the download from the archive was interrupted; repeat the command to resume it")
}

// Fork is like history.Past.Fork.
func (d Downloaded) Fork(_ context.Context, id meta.PartitionID, start, end types.Offset) (logDir string, create func(log.Fork) (log.Marked, error), err error) {
	s := d.logs[catalog.PartitionID(id)]
	if s == nil || s.Start != start || s.End < end {
		return "", nil, fmt.Errorf("offsets %d to %d have not been downloaded", start, end)
	}
	return s.logDir, func(f log.Fork) (log.Marked, error) {
		parts := slices.DeleteFunc(slices.Clone(s.parts), func(p log.PastSegment) bool { return p.Base >= end })
		fork := log.PastFork{Start: start, End: end, Epochs: s.epochs, Parts: parts}
		if err := fork.Link(d.fs, f.Dir); err != nil {
			return log.Marked{}, err
		}
		return fork.Finish(d.fs, f)
	}, nil
}
