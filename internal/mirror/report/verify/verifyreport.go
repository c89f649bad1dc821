package verify

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vfs"
)

// reportsKept is how many reports of a mirror stay on the node.
const reportsKept = 30

// reportBook keeps the reports of verifications.
type reportBook struct {
	fs  vfs.FS
	dir string
	log *slog.Logger

	mu   sync.Mutex
	last map[string]*status.VerifyReport // guarded by mu; nil: looked for and not found
}

func newReportBook(fsys vfs.FS, dir string, l *slog.Logger) *reportBook {
	if dir == "" {
		fsys = nil
	}
	return &reportBook{fs: fsys, dir: dir, log: l, last: map[string]*status.VerifyReport{}}
}

// folder is a mirror's; its name is made harmless as a file's.
func (b *reportBook) folder(mirror string) string { return path.Join(b.dir, url.PathEscape(mirror)) }

// keep writes a report, as JSON and as text, and forgets the oldest ones.
func (b *reportBook) keep(r *status.VerifyReport) {
	if b.fs != nil {
		if err := b.write(r); err != nil {
			b.log.Warn("cannot save the verification report", "mirror", r.Result.Mirror, "err", err)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last[r.Result.Mirror] = r
}

func (b *reportBook) write(r *status.VerifyReport) error {
	dir := b.folder(r.Result.Mirror)
	if err := b.fs.MkdirAll(dir); err != nil {
		return err
	}
	if err := errors.Join(b.fs.SyncDir(path.Dir(b.dir)), b.fs.SyncDir(b.dir)); err != nil {
		return err
	}
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	base := path.Join(dir, time.UnixMilli(int64(r.Began)).UTC().Format("20060102T150405.000Z"))
	if err := vfs.WriteAtomic(b.fs, base+".json", append(data, '\n')); err != nil {
		return err
	}
	if err := vfs.WriteAtomic(b.fs, base+".txt", []byte(r.Text())); err != nil {
		return err
	}
	r.File = base + ".json"
	return b.forget(dir)
}

// forget removes the oldest files beyond reportsKept.
func (b *reportBook) forget(dir string) error {
	names, err := b.fs.List(dir) // sorted: by time
	if err != nil {
		return err
	}
	var faults []error
	for _, suffix := range []string{".json", ".txt"} {
		mine := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !strings.HasSuffix(n, suffix) })
		for _, n := range mine[:max(0, len(mine)-reportsKept)] {
			faults = append(faults, b.fs.Remove(path.Join(dir, n)))
		}
	}
	return errors.Join(faults...)
}

// latest gives the last report of a mirror, also from before the last start; nil if there is none.
func (b *reportBook) latest(mirror string) *status.VerifyReport {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r, looked := b.last[mirror]; looked || b.fs == nil {
		return r
	}
	r, err := b.read(mirror)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.log.Warn("cannot read the last verification report", "mirror", mirror, "err", err)
	}
	b.last[mirror] = r
	return r
}

// reportBytesMax bounds what is read of a report.
const reportBytesMax = 256 << 20

func (b *reportBook) read(mirror string) (*status.VerifyReport, error) {
	dir := b.folder(mirror)
	names, err := b.fs.List(dir)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".json") })
	if len(names) == 0 {
		return nil, nil
	}
	name := path.Join(dir, names[len(names)-1])
	data, err := vfs.ReadFile(b.fs, name, reportBytesMax)
	if err != nil {
		return nil, err
	}
	var r status.VerifyReport
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	r.File = name
	return &r, nil
}

// LastVerify gives the report of the last comparison that this node made.
func (verifier *Verifier) LastVerify(name string) (status.VerifyReport, error) {
	if _, ok := verifier.env.Node.Image().Mirror(name); !ok {
		return status.VerifyReport{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	r := verifier.reports.latest(name)
	if r == nil {
		return status.VerifyReport{}, fmt.Errorf("mirror %s has not been verified on this node: %w; run `tidemark mirror verify %s`, or set mirror.verify.interval.ms", name, status.ErrNone, name)
	}
	return *r, nil
}
