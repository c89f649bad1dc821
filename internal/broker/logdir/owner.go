package logdir

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// ownFiles are written only by a node that has run in a directory.
var ownFiles = []string{seenRevisionFile, enteredFile, nodeRecordFile, ConversionFile}

// datedComment is the line with which Java begins a properties file. A node's meta.properties has none.
var datedComment = regexp.MustCompile(`(?m)^#.*\d\d:\d\d:\d\d`)

// CheckOwner rejects directories that are not this node's. It only reads, and covers all of them before a start
// writes to the first. Open reports a directory that cannot be read.
func CheckOwner(fsys vfs.FS, cfg *config.Broker) error {
	if err := RejectKafkaDirs(fsys, cfg); err != nil {
		return err
	}
	var first *Dir
	for _, path := range cfg.LogDirs {
		d := &Dir{FS: fsys, Path: path}
		if err := d.readIdentity(cfg); isRefusal(err) {
			return err
		}
		switch {
		case d.clusterID == "":
			if name := strangersEntry(fsys, path); name != "" {
				return &RefusedError{Dir: path, Reason: fmt.Sprintf("no node has used it, and it contains %s, which a "+
					"node would take for a partition and might remove; give an empty directory with --data-dir", name)}
			}
		case first == nil:
			first = d
		case d.clusterID != first.clusterID:
			return d.otherCluster(first.clusterID)
		}
	}
	return nil
}

// strangersEntry returns a name that Sweep would rename or delete, in a directory that no node has used.
func strangersEntry(fsys vfs.FS, dir string) string {
	if hasAny(fsys, dir, dirfiles.MetaPropertiesFile) || hasAny(fsys, dir, ownFiles...) {
		return ""
	}
	names, _ := fsys.List(dir) // Open reports the error
	for _, name := range names {
		if _, isPartition := ParsePartitionDir(name); isPartition || strings.HasSuffix(name, deleteSuffix) {
			return name
		}
	}
	return ""
}

// RejectKafkaDirs rejects a configuration that would write into a log directory of Apache Kafka, which does not
// start with a subdirectory that is not a partition. Kafka's lock is of another kind, and does not keep a node out.
func RejectKafkaDirs(fsys vfs.FS, cfg *config.Broker) error {
	for _, setting := range []struct {
		name string
		dirs []string
	}{
		{"--data-dir or log.dirs", cfg.LogDirs},
		{"metadata.dir", []string{cfg.MetadataDir}},
		{"vault.dir", []string{cfg.Vault.Dir}},
	} {
		for _, dir := range setting.dirs {
			if kafkas := kafkaDirAround(fsys, dir); kafkas != "" {
				return fmt.Errorf("%s is a log directory of Apache Kafka, which Tidemark must not write to; "+
					"leave it as it is, and set %s to a directory outside it", kafkas, setting.name)
			}
		}
	}
	return nil
}

// kafkaDirAround returns the log directory of Kafka that is or contains a path, or "".
func kafkaDirAround(fsys vfs.FS, path string) string {
	dir, err := filepath.Abs(path)
	if path == "" || err != nil {
		return ""
	}
	for ; dir != filepath.Dir(dir) && !hasAny(fsys, dir, ownFiles...); dir = filepath.Dir(dir) {
		identity, err := vfs.ReadFile(fsys, filepath.Join(dir, dirfiles.MetaPropertiesFile), 1<<20)
		if err == nil && datedComment.Match(identity) || hasAny(fsys, dir, "__cluster_metadata-0") {
			return dir
		}
	}
	return ""
}

func hasAny(fsys vfs.FS, dir string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := fsys.Stat(filepath.Join(dir, name))
		return err == nil
	})
}

func (d *Dir) otherCluster(others string) error {
	reason := fmt.Sprintf("it belongs to cluster %s, the other log dirs to %s; take it out of log.dirs", d.clusterID, others)
	return &RefusedError{Dir: d.Path, Reason: reason}
}
