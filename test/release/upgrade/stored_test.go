//go:build upgrade

package upgrade

import (
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// The entries of a release's file in testdata.
const (
	storedSource  = "source"  // the data directory of the mirror's source
	storedCrashed = "crashed" // the standby's data directory after a kill
	storedStopped = "stopped" // the same after a restart and a clean stop
	storedBackup  = "backup"  // the standby's metadata backup
	storedArchive = "archive" // the standby's archive, if the release has that feature
	storedState   = "state"   // what the release served, as a gob
)

// formerSourceHost is the source's host in the stored metadata. A standby dials it until the test alters its mirror,
// so it is a loopback address on which no other test listens.
const formerSourceHost = "127.77.0.1"

func storedFile(release string) string { return filepath.Join("testdata", release+".tar.gz") }

// TestStoredDataOpens upgrades the stored data of each release, which needs none of their binaries.
func TestStoredDataOpens(t *testing.T) {
	releases, current := strings.Fields(os.Getenv("TIDEMARK_RELEASES")), os.Getenv("TIDEMARK_BIN")
	if len(releases) == 0 || current == "" {
		t.Fatal("TIDEMARK_RELEASES and TIDEMARK_BIN must be set: run `make upgrade`")
	}
	for _, release := range releases {
		for _, entry := range []string{storedCrashed, storedStopped, storedBackup} {
			t.Run(release+"/"+entry, func(t *testing.T) {
				t.Parallel()
				upgradeStored(t, unpack(t, release), entry, current)
			})
		}
	}
}

func upgradeStored(t *testing.T, stored, entry, current string) {
	want := readState(t, filepath.Join(stored, storedState))
	source, n := newNode(t), newNode(t)
	source.Dir = filepath.Join(stored, storedSource)
	source.start(current)
	if entry == storedBackup {
		n.Dir = filepath.Join(stored, storedStopped)
		n.restoreMetadata(current, filepath.Join(stored, storedBackup))
	} else {
		n.Dir = filepath.Join(stored, entry)
		n.start(current)
	}
	n.expect(want)
	if n.needsMigration() {
		t.Errorf("the cluster runs at level %d", n.level())
	}

	_, err := os.Stat(filepath.Join(stored, storedArchive))
	if err == nil && entry == storedCrashed {
		rebuilt := startNode(t, current, archiveURL(stored))
		rebuilt.run("archive rebuild --yes")
		expectValues(t, rebuilt.values("mirrored"), source.values("mirrored"))
	}

	n.run("mirror alter dr --yes --source", source.Addr)
	finalizeAndUse(source, n, want)
}

// TestWriteStoredData has a release write its file in testdata. `make stored-data` runs it.
func TestWriteStoredData(t *testing.T) {
	release, bin := os.Getenv("TIDEMARK_STORE_RELEASE"), os.Getenv("TIDEMARK_OLD_BIN")
	if release == "" {
		t.Skip("run make stored-data")
	}
	stored := t.TempDir()
	source := newNode(t)
	source.Dir = filepath.Join(stored, storedSource)
	source.Addr = fmt.Sprint(formerSourceHost, ":", ports.Free(t))
	source.start(bin)
	var settings []string
	archive := filepath.Join(stored, storedArchive)
	_, err := source.try("archive verify --help")
	if err == nil {
		must.NoError(t, os.Mkdir(archive, 0o755))
		settings = []string{archiveURL(stored), "archive.interval.ms=200"}
	}
	n := newNode(t, settings...)
	n.Dir = filepath.Join(stored, storedStopped)
	n.start(bin)

	writeState(t, filepath.Join(stored, storedState), populate(source, n))
	if settings != nil {
		n.awaitArchived(archive)
	}
	n.run("cluster backup", filepath.Join(stored, storedBackup))
	n.Kill()
	runProgram(t, "cp", "-a", n.Dir, filepath.Join(stored, storedCrashed))
	n.start(bin)
	must.NoError(t, n.Stop(), source.Stop())
	// Most of the bytes are zeros that etcd has preallocated.
	runProgram(t, "tar", "--sparse", "--hole-detection=raw", "--sort=name", "--owner=0", "--group=0", "--numeric-owner",
		"-czf", storedFile(release), "-C", stored, ".")
}

// awaitArchived waits until an archive has all that was written so far.
func (n *node) awaitArchived(dir string) {
	since := time.Now().UnixMilli()
	await.NoError(n.t, harness.Patience, "the archive is up to date", func() error {
		out, err := n.try("archive verify -o json", "file://"+dir)
		if err != nil {
			return err
		}
		var verified struct{ Reached int64 }
		must.NoError(n.t, json.Unmarshal([]byte(out), &verified))
		if verified.Reached <= since {
			return errors.New(out)
		}
		return nil
	})
}

func archiveURL(stored string) string {
	return "archive.url=file://" + filepath.Join(stored, storedArchive)
}

func unpack(t *testing.T, release string) (dir string) {
	if _, err := os.Stat(storedFile(release)); err != nil {
		t.Fatalf("%v: run `make stored-data FROM=%s`", err, release)
	}
	dir = t.TempDir()
	runProgram(t, "tar", "-xzf", storedFile(release), "-C", dir)
	return dir
}

func runProgram(t *testing.T, program string, args ...string) {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

func writeState(t *testing.T, path string, s state) {
	file, err := os.Create(path)
	must.NoError(t, err)
	must.NoError(t, gob.NewEncoder(file).Encode(s), file.Close())
}

func readState(t *testing.T, path string) (s state) {
	file, err := os.Open(path)
	must.NoError(t, err)
	defer file.Close()
	must.NoError(t, gob.NewDecoder(file).Decode(&s))
	return s
}
