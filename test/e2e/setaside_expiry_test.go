package e2e

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/setaside"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// plantCopy stores a set-aside copy without replicas in a log directory, and returns a test of whether it still exists.
func plantCopy(t *testing.T, logDir, topic string, deletedAt time.Time) (exists func() bool) {
	c := setaside.Topic{DeletedAt: types.Millis(deletedAt.UnixMilli())}
	c.Topic = history.Topic{ID: md5.Sum(fmt.Append(nil, topic, c.DeletedAt)), Mirror: "m", Name: topic, Partitions: 1}
	name := fmt.Sprintf("%d.%s.%08x", c.DeletedAt, c.ID, crc32.ChecksumIEEE([]byte(topic)))
	dir, draft := filepath.Join(logDir, "history", "set-aside", "mirror-m", name), filepath.Join(logDir, "history", name)
	text, err := json.Marshal(c)
	must.NoError(t, err, os.MkdirAll(draft, 0o755), os.MkdirAll(filepath.Dir(dir), 0o755),
		os.WriteFile(filepath.Join(draft, "topic.json"), text, 0o644), os.Rename(draft, dir))
	return func() bool {
		_, err := os.Stat(dir)
		return err == nil
	}
}

// watchedDisk counts what a node does with the set-aside copies.
type watchedDisk struct {
	vfs.FS
	// listings counts those of the mirror's directory, and accesses everything in a copy.
	listings, accesses atomic.Int64
}

func (d *watchedDisk) note(name string) {
	if _, rest, found := strings.Cut(name, "set-aside/mirror-m"); found && rest == "" {
		d.listings.Add(1)
	} else if found {
		d.accesses.Add(1)
	}
}

func (d *watchedDisk) Open(name string) (vfs.File, error) { d.note(name); return d.FS.Open(name) }
func (d *watchedDisk) List(name string) ([]string, error) { d.note(name); return d.FS.List(name) }
func (d *watchedDisk) Stat(name string) (vfs.Info, error) { d.note(name); return d.FS.Stat(name) }

// liveSamples counts the sampled allocations that are still in use, and were made in a package or for it.
func liveSamples(pkg string) (n int64) {
	for range 3 { // the profile is two cycles old
		runtime.GC()
	}
	size, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*size+100)
	size, _ = runtime.MemProfile(records, false)
	for _, r := range records[:size] {
		isOwn := func(pc uintptr) bool { return strings.HasPrefix(runtime.FuncForPC(pc-1).Name(), pkg+".") }
		if slices.ContainsFunc(r.Stack(), isOwn) {
			n += r.InUseObjects()
		}
	}
	return n
}

// It is not parallel, because it profiles the whole process.
func TestSetAsideCopiesCostOnlyDisk(t *testing.T) {
	tier.Slow(t)
	const copies, store = 5000, "tidemark/internal/storage/setaside"
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	disk := &watchedDisk{FS: vfs.OS()}
	standby := startStandby(t, append(quickHistory(), fewOffsets, harness.WithOptions(server.Options{FS: disk}))...)
	source := mirrorTopics(t, standby, "live")
	standby.Stop(t)
	for i := range copies {
		plantCopy(t, standby.Dir, fmt.Sprint("gone-", i), time.Now())
	}
	disk.listings.Store(0)
	runtime.MemProfileRate = 4096
	standby = standby.Restart(t)
	for end := int64(4); end < 14; end++ {
		source.Produce(t, "live", 0, "v")
		commit(t, source.Admin(t), "app", "live", end)
		awaitCommitted(t, standby, "live", end)
		awaitReady(t, standby)
	}
	accesses, listings, heap := disk.accesses.Load(), disk.listings.Load(), liveSamples(store)
	if accesses > 0 || listings > 1 || heap > 2 {
		t.Errorf("%d accesses, %d listings and %d samples of the heap, want only the listing of a start",
			accesses, listings, heap)
	}
	listed, err := setaside.New(disk, []string{standby.Dir}).List("m", setaside.Filter{}, copies)
	if heap := liveSamples(store); err != nil || heap <= 2 || len(listed) != copies {
		t.Errorf("a list of %d copies shows as %d samples: %v", len(listed), heap, err)
	}
	runtime.KeepAlive(listed)
}

// The source loses its topics' retention while the standby is away, and deletes records that it was meant to keep.
func TestRecordsBeforeAGapOutlastAHeldRetention(t *testing.T) {
	t.Parallel()
	g, c, standby, _, _ := mirrorGoverned(t, governedNames...)
	standby.Stop(t)
	g.set(false, governedNames...)
	produceTo(t, c, "b", 0, "missed", "new")
	var start kadm.Offsets
	start.AddOffset("b", 0, 3, -1)
	_, err := g.adm.DeleteRecords(harness.Context(t), start)
	must.NoError(t, err)
	standby = standby.Restart(t)
	awaitEnd(t, standby, "b", 0, 4)
	awaitNote(t, standby, verdict.Fail, "topic setting")
	harness.Eventually(t, "the holds are recorded", func() bool {
		e, _ := standby.Image().Mirror("m")
		return len(e.Record.HeldRemovals) == 2
	})
	_, err = standby.Mirrors().AcceptRemovals(harness.Context(t), "m", mirrorstatus.RemovalRequest{})
	must.NoError(t, err)
	if e, _ := standby.Image().Mirror("m"); e.Record.HoldEndedAt == 0 || standby.Vault().Usage().Entries != 1 {
		t.Errorf("the hold ended at %d, and the vault has %+v", e.Record.HoldEndedAt, standby.Vault().Usage())
	}
}
