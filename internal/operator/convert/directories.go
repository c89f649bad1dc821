package convert

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// stagingName is the directory in which Kafka's is written. Kafka cannot start from it, because the
// configuration names the final one.
const stagingName = "kafka-log.tmp"

// bytesPerReplica is about what a partition's directory and small files take.
const bytesPerReplica = 16 << 10

// directories has one of Kafka's inside each of the node's log directories, where hard links always work.
type directories struct {
	fs                  vfs.FS
	own, staging, final []string
	isDrill             bool
}

func directoriesOf(cfg *config.Broker, drill string) (directories, error) {
	d := directories{fs: vfs.OS(), isDrill: drill != ""}
	name := fmt.Sprint("kafka-log", cfg.NodeID) // as Strimzi calls it
	if d.isDrill {
		if strings.ContainsAny(drill, `/\`) {
			return d, fmt.Errorf("%w: %q is not the name of a drill", ErrRejected, drill)
		}
		name = "kafka-drill." + drill + ".logs"
	}
	for _, dir := range cfg.LogDirs {
		dir, err := filepath.Abs(dir)
		if err != nil {
			return d, err
		}
		d.own = append(d.own, dir)
		d.staging = append(d.staging, filepath.Join(dir, stagingName))
		d.final = append(d.final, filepath.Join(dir, name))
	}
	return d, nil
}

func (d directories) exists(name string) (bool, error) {
	_, err := d.fs.Stat(name)
	return err == nil, vfs.IgnoreAbsent(err)
}

// check finds what would keep the directories from being written.
func (d directories) check(replicas []*replica) (faults []string) {
	counts := make([]int64, len(d.own))
	for _, r := range replicas {
		counts[r.dir]++
	}
	for i, dir := range d.own {
		probe := filepath.Join(dir, "kafka-link-probe")
		errs := []error{
			vfs.RemoveIfThere(d.fs, probe),
			d.fs.Link(filepath.Join(dir, dirfiles.MetaPropertiesFile), probe),
			vfs.RemoveIfThere(d.fs, probe),
			vfs.CheckRoom(d.fs, dir, counts[i]*bytesPerReplica),
		}
		if exists, err := d.exists(d.final[i]); exists && !d.isDrill {
			errs = append(errs, fmt.Errorf("%s exists; move it away", d.final[i]))
		} else {
			errs = append(errs, err, d.checkUnlocked(i))
		}
		if strings.Contains(dir, ",") {
			errs = append(errs, fmt.Errorf("the path %s has a comma, which Kafka cannot use", dir))
		}
		for _, err := range errs {
			if err != nil {
				faults = append(faults, err.Error())
			}
		}
	}
	return faults
}

func (d directories) checkUnlocked(i int) error {
	locked, err := kafkadir.IsLocked(d.final[i])
	if locked {
		return fmt.Errorf("%w: Kafka is running in %s; stop it first", ErrRejected, d.final[i])
	}
	return err
}

// move renames the directories that have not been renamed yet.
func (d directories) move(from, to []string) error {
	for i := range slices.Backward(d.own) { // the first one holds the configuration
		err := d.fs.Rename(from[i], to[i])
		if errors.Is(err, fs.ErrNotExist) {
			_, err = d.fs.Stat(to[i])
		}
		if err == nil {
			err = d.fs.SyncDir(d.own[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d directories) remove(dirs []string) (err error) {
	for _, dir := range dirs {
		err = errors.Join(err, d.fs.RemoveAll(dir))
	}
	return err
}

// removeDrill deletes what a drill's Kafka has, unless that is running.
func (d directories) removeDrill() error {
	for i := range d.final {
		if err := d.checkUnlocked(i); err != nil {
			return err
		}
	}
	return errors.Join(d.remove(d.final), d.remove(d.staging))
}
