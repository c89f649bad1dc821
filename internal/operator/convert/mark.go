package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/operator/convert/statetopics"
	"tidemark/internal/storage/vfs"
)

const markVersion = 1

// mark is the file that keeps Tidemark from serving converted logs. While it exists, Kafka's directories
// are complete. They have their final names only while it says Converted.
type mark struct {
	Version   int      `json:"version"`
	ID        string   `json:"id"`
	Phase     Phase    `json:"phase"`
	ClusterID string   `json:"clusterId"`
	Members   []Member `json:"members"`
	Output    *Output  `json:"output"`
	// Listens is the address that Kafka's controller binds.
	Listens string `json:"listens"`
	// Ends has an entry for each log directory.
	Ends []kafkadir.Ends `json:"ends"`
}

func (d directories) markFile() string { return filepath.Join(d.own[0], logdir.ConversionFile) }

// readMark returns nil if there is none. A first log directory that has failed or been replaced counts as having none
// unless another one has Kafka's directory, so that the broker can start without it.
func (d directories) readMark() (*mark, error) {
	data, err := vfs.ReadFile(d.fs, d.markFile(), 1<<30)
	isAbsent := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	if isAbsent && !d.anyExists(d.final[1:]) {
		return nil, nil
	}
	if err != nil && !d.anyExists(slices.Concat(d.staging, d.final)) {
		return nil, nil
	}
	m := new(mark)
	if err == nil {
		err = json.Unmarshal(data, m)
	}
	isKnown := m.Version == markVersion && (m.Phase == Prepared || m.Phase == Converted) && m.Output != nil
	switch {
	case err != nil:
	case !isKnown:
		err = errors.New("this release does not know its format")
	case len(m.Ends) != len(d.own):
		err = fmt.Errorf("it is for %d log directories, and log.dirs has %d", len(m.Ends), len(d.own))
	default:
		return m, nil
	}
	return nil, fmt.Errorf("cannot determine whether Apache Kafka has taken over: %s: %w", d.markFile(), err)
}

func (d directories) anyExists(dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		exists, _ := d.exists(dir)
		return exists
	})
}

// writeMark stores m in another phase.
func (d directories) writeMark(m *mark, phase Phase) error {
	next := *m
	next.Phase = phase
	err := vfs.WriteJSON(d.fs, d.markFile(), next)
	if err == nil {
		*m = next
	}
	return err
}

// commit needs no disk space when it is repeated, as after an undo that a full disk has stopped.
func (d directories) commit(m *mark) error {
	stored, _ := d.readMark() // a failed write may have changed it all the same
	if m.Phase != Converted || stored == nil || stored.Phase != Converted {
		if err := d.writeMark(m, Converted); err != nil {
			return err
		}
	}
	return d.move(d.staging, d.final)
}

// checkUnchanged returns nil if Kafka has accepted no write on this node.
func (d directories) checkUnchanged(m *mark) error {
	for i, dir := range d.final {
		staged, err := d.exists(d.staging[i])
		if err != nil {
			return err
		}
		if staged {
			dir = d.staging[i]
		} else if _, err := d.fs.Stat(dir); err != nil {
			return fmt.Errorf("%w, or its directory has been moved: %w", kafkadir.ErrChanged, err)
		}
		if err := kafkadir.CheckUnchanged(d.fs, dir, m.Ends[i]); err != nil {
			return err
		}
	}
	return nil
}

// checkOwnLogs returns nil if Tidemark still has every log that has records, so that Kafka's is not the only copy.
func (d directories) checkOwnLogs(m *mark) error {
	isSegment := func(name string) bool { return filepath.Ext(name) == ".log" }
	for i, ends := range m.Ends {
		for name, end := range ends {
			if end == 0 || strings.HasPrefix(name, statetopics.ShareState+"-") {
				continue
			}
			dir := filepath.Join(d.own[i], name)
			files, err := d.fs.List(dir)
			if vfs.IgnoreAbsent(err) != nil {
				return err
			}
			if !slices.ContainsFunc(files, isSegment) {
				return fmt.Errorf("the log in %s has been deleted, so only Kafka has its records", dir)
			}
			if err := d.checkOwnSegments(i, name, files); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkOwnSegments returns nil if every segment that was linked for a partition is among Tidemark's own files.
func (d directories) checkOwnSegments(i int, partition string, own []string) error {
	topic := partition[:max(0, strings.LastIndexByte(partition, '-'))]
	if isStateTopic(topic) { // these are generated, not linked
		return nil
	}
	dir := filepath.Join(d.final[i], partition)
	linked, err := d.fs.List(dir)
	if err != nil {
		return vfs.IgnoreAbsent(err)
	}
	for _, name := range linked {
		if filepath.Ext(name) != ".log" || slices.Contains(own, name) {
			continue
		}
		info, err := d.fs.Stat(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if info.Size > 0 {
			return fmt.Errorf("%s has been deleted, so only Kafka has its records", filepath.Join(d.own[i], partition, name))
		}
	}
	return nil
}

// inspect returns nil if Kafka is stopped and has accepted no write on this node, and Tidemark can take over again.
func (d directories) inspect(m *mark) error {
	for i := range d.final {
		if err := d.checkUnlocked(i); err != nil {
			return err
		}
	}
	// A Kafka that still waits for its quorum has locked nothing.
	if err := tryPort(m.Listens); errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w: Kafka's controller is running at %s; stop it first", ErrRejected, m.Listens)
	}
	if err := errors.Join(d.checkUnchanged(m), d.checkOwnLogs(m)); err != nil {
		return fmt.Errorf("%w: going back could lose data: %w", ErrRejected, err)
	}
	return nil
}

func (d directories) retract(m *mark) error {
	if err := d.inspect(m); err != nil {
		return err
	}
	if err := d.move(d.final, d.staging); err != nil {
		return err
	}
	return d.writeMark(m, Prepared)
}

// discard removes the mark first, so that a half-deleted directory is never committed.
func (d directories) discard() error {
	if err := vfs.RemoveIfThere(d.fs, d.markFile()); err != nil {
		return err
	}
	if err := d.fs.SyncDir(d.own[0]); err != nil {
		return err
	}
	return d.remove(d.staging)
}
