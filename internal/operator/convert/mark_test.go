package convert

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// crashingFS keeps the disk as a power loss would leave it after each change of a name.
type crashingFS struct {
	*vfs.Mem
	crashes *[]*vfs.Mem
}

func (c crashingFS) crash(err error) error {
	for seed := range uint64(8) {
		*c.crashes = append(*c.crashes, c.CrashClone(vfs.CrashConfig{Seed: seed, KeepEntry: float64(seed) / 7,
			KeepBlock: 0.5}))
	}
	return err
}

func (c crashingFS) Rename(from, to string) error { return c.crash(c.Mem.Rename(from, to)) }
func (c crashingFS) Remove(name string) error     { return c.crash(c.Mem.Remove(name)) }
func (c crashingFS) RemoveAll(name string) error  { return c.crash(c.Mem.RemoveAll(name)) }

func preparedDirectories(t *testing.T, fsys vfs.FS) (directories, *mark) {
	d := directories{fs: fsys, own: []string{"/a", "/b"}, staging: []string{"/a/tmp", "/b/tmp"},
		final: []string{"/a/kafka", "/b/kafka"}}
	m := &mark{Version: markVersion, Output: &Output{}, Listens: "127.0.0.1:0", Ends: []kafkadir.Ends{{"t-0": 0}, {"t-0": 0}}}
	for i, dir := range d.staging {
		if err := errors.Join(fsys.MkdirAll(dir+"/t-0"), fsys.SyncDir(dir), fsys.SyncDir(d.own[i]),
			fsys.SyncDir("/")); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.writeMark(m, Prepared); err != nil {
		t.Fatal(err)
	}
	return d, m
}

func TestNoCrashLetsBothKafkaAndTidemarkStart(t *testing.T) {
	var crashes []*vfs.Mem
	d, m := preparedDirectories(t, crashingFS{vfs.NewMem(), &crashes})
	if err := errors.Join(d.commit(m), d.retract(m), d.discard()); err != nil {
		t.Fatal(err)
	}
	phases := map[Phase]bool{}
	for i, disk := range crashes {
		d.fs = disk
		found, err := d.readMark()
		kafkaStarts, _ := d.exists(d.final[0])
		if err != nil || kafkaStarts && (found == nil || found.Phase != Converted) {
			t.Fatalf("crash %d: Kafka can start, and the mark is %+v, %v", i, found, err)
		}
		if found == nil {
			continue
		}
		phases[found.Phase] = true
		if err := errors.Join(d.commit(found), d.checkUnchanged(found), d.retract(found), d.discard()); err != nil {
			t.Errorf("crash %d in the phase %s: %v", i, found.Phase, err)
		}
	}
	if len(phases) != 2 {
		t.Errorf("the crashes left only %v", phases)
	}
}

func TestADirectoryThatWasMovedAwayCannotBeTakenBack(t *testing.T) {
	d, m := preparedDirectories(t, vfs.NewMem())
	if err := errors.Join(d.commit(m), d.fs.Rename(d.final[1], "/b/elsewhere")); err != nil {
		t.Fatal(err)
	}
	if err := d.retract(m); !errors.Is(err, kafkadir.ErrChanged) {
		t.Errorf("retract: %v", err)
	}
}

func TestAnUnreadableMarkIsAnError(t *testing.T) {
	d, _ := preparedDirectories(t, vfs.NewMem())
	for _, text := range []string{"", "{}", "null", `{"version":2,"phase":"converted","output":{}}`,
		`{"version":1,"phase":"converted","output":{}}`} {
		if err := vfs.WriteAtomic(d.fs, filepath.Join("/a", "kafka-conversion.json"), []byte(text)); err != nil {
			t.Fatal(err)
		}
		if m, err := d.readMark(); err == nil {
			t.Errorf("%q was read as %+v", text, m)
		}
	}
}

func TestAFailedFirstDirectoryStopsOnlyANodeThatIsInAConversion(t *testing.T) {
	root := t.TempDir()
	failed, other := filepath.Join(root, "a"), filepath.Join(root, "b")
	d := directories{fs: vfs.OS(), own: []string{failed, other}, final: []string{failed + "/kafka", other + "/kafka"}}
	if err := os.Symlink(failed, failed); err != nil { // every access fails, even root's
		t.Fatal(err)
	}
	if m, err := d.readMark(); m != nil || err != nil {
		t.Errorf("without a conversion: %+v, %v", m, err)
	}
	if err := os.MkdirAll(d.final[1], 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := d.readMark(); err == nil {
		t.Error("the node may start although Kafka has a directory")
	}
}

func TestAReplacedFirstDirectoryDoesNotLetTidemarkStart(t *testing.T) {
	d, m := preparedDirectories(t, vfs.NewMem())
	if err := errors.Join(d.commit(m), d.fs.RemoveAll(d.own[0]), d.fs.MkdirAll(d.own[0])); err != nil {
		t.Fatal(err)
	}
	if _, err := d.readMark(); err == nil {
		t.Error("the node may start although Kafka has a directory")
	}
}

func TestKafkasDirectoryStaysOnceItHasTheOnlyCopy(t *testing.T) {
	d, m := preparedDirectories(t, vfs.NewMem())
	m.Ends[1]["t-0"] = 5
	const own = "/b/t-0"
	if err := errors.Join(d.fs.MkdirAll(own), vfs.WriteAtomic(d.fs, own+"/00000000000000000000.log", nil), d.commit(m)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.inspect(m), d.fs.RemoveAll(own)); err != nil {
		t.Fatal(err)
	}
	if err := d.retract(m); !errors.Is(err, ErrRejected) {
		t.Errorf("retract: %v", err)
	}
}

// fullFS cannot finish a new mark.
type fullFS struct{ vfs.FS }

func (f fullFS) Rename(from, to string) error {
	if filepath.Ext(to) == ".json" {
		return syscall.ENOSPC
	}
	return f.FS.Rename(from, to)
}

func TestKafkaCanStartAfterAFullDiskHasStoppedTheUndo(t *testing.T) {
	d, m := preparedDirectories(t, vfs.NewMem())
	if err := d.commit(m); err != nil {
		t.Fatal(err)
	}
	d.fs = fullFS{d.fs}
	if err := d.retract(m); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("retract: %v", err)
	}
	if err := d.commit(m); err != nil || !d.anyExists(d.final[:1]) {
		t.Errorf("Kafka's directory is not back: %v", err)
	}
}

func TestKafkasDirectoryStaysOnceItHasTheOnlyCopyOfASegment(t *testing.T) {
	d, m := preparedDirectories(t, vfs.NewMem())
	m.Ends[1]["t-0"] = 5
	const first, second = "/t-0/00000000000000000000.log", "/t-0/00000000000000000003.log"
	err := errors.Join(d.fs.MkdirAll("/b/t-0"), vfs.WriteAtomic(d.fs, "/b"+first, []byte("records")),
		vfs.WriteAtomic(d.fs, "/b"+second, nil), d.fs.Link("/b"+first, "/b/tmp"+first), d.commit(m), d.checkOwnLogs(m))
	if err := errors.Join(err, d.fs.Remove("/b"+first)); err != nil {
		t.Fatal(err)
	}
	if err := d.checkOwnLogs(m); err == nil {
		t.Error("the missing segment is not noticed")
	}
}

func TestAnUndoNamesTheRecordsThatKafkaHasDeleted(t *testing.T) {
	d, m := preparedDirectories(t, vfs.NewMem())
	write := func(name, text string) {
		t.Helper()
		if err := errors.Join(d.fs.MkdirAll(filepath.Dir(name)), vfs.WriteAtomic(d.fs, name, []byte(text))); err != nil {
			t.Fatal(err)
		}
	}
	// The first segment of each at Kafka. A state topic is generated, so it begins at Tidemark's log end.
	for name, base := range map[string]types.Offset{"inside-0": 0, "whole-0": 9, "same-0": 0, "__consumer_offsets-0": 9} {
		m.Ends[1][name] = 9
		write("/b/"+name+"/"+log.FileName(0, ".log"), "records")
		write("/b/tmp/"+name+"/"+log.FileName(base, ".log"), "")
	}
	write("/b/"+log.LogStartFile, "0\n2\ninside 0 1\nsame 0 2\n")
	write("/b/tmp/"+log.LogStartFile, "0\n1\ninside 0 4\n")
	if err := errors.Join(d.commit(m), d.inspect(m)); err != nil {
		t.Fatal(err)
	}
	notes := d.deletedAtKafka(m)
	if len(notes) != 1 || !strings.HasSuffix(notes[0], "again: inside-0 below offset 4, whole-0 below offset 9") {
		t.Errorf("the notes: %q", notes)
	}
}
