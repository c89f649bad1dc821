package vault

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path"
	"sync/atomic"

	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Causes of entries that no truncation made.
const (
	CauseSourceTail log.Cause = "SOURCE_TAIL" // the old source has the records, and they were never mirrored
	CauseSourceOnly log.Cause = "SOURCE_ONLY" // older records that a return deletes at Kafka
	CauseReturned   log.Cause = "RETURNED"    // a local log that is replaced by a fresh copy of Kafka's
	CauseRepair     log.Cause = "REPAIR"      // a repair has removed them, and the source may have deleted their keys
)

// IsImported reports whether the entry has records from Kafka, or ones that a return has given to it.
func (e *Entry) IsImported() bool {
	return e.Cause == CauseSourceTail || e.Cause == CauseSourceOnly || e.Cause == CauseReturned
}

var imports atomic.Int64

// Import saves the batches that fill writes as an entry described by r. The same batches yield
// the same entry. The id is empty if fill writes nothing.
func (v *Vault) Import(r log.Removal, fill func(io.Writer) error) (id string, err error) {
	if v.opts.ReadOnly {
		return "", ErrReadOnly
	}
	if err := v.disk.failure(); err != nil {
		return "", err
	}
	dir := path.Join(v.opts.Dir, r.TopicPartition.String())
	if err := v.opts.FS.MkdirAll(dir); err != nil {
		return "", err
	}
	name := path.Join(dir, fmt.Sprint("import-", imports.Add(1), vfs.TempSuffix)) // Open removes it after a crash
	file, err := v.opts.FS.Create(name)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close(), v.opts.FS.Remove(name)) }()
	spool := &spool{vault: v, file: file}
	out := bufio.NewWriterSize(spool, 256<<10)
	if err = fill(out); err == nil {
		err = out.Flush()
	}
	if err != nil || spool.size == 0 {
		return "", err
	}
	r.Ranges = []log.RemovedRange{{Path: name, File: file, BaseOffset: r.From, From: r.From, To: r.To, Len: spool.size, Whole: true}}
	return v.Keep(r)
}

// spool appends to a file until it could no longer fit in the vault.
type spool struct {
	vault *Vault
	file  vfs.File
	size  int64
}

func (s *spool) Write(b []byte) (int, error) {
	needed := s.size + int64(len(b))
	if u := s.vault.Usage(); u.MaxBytes >= 0 && needed > u.MaxBytes {
		return 0, &ErrFull{Needed: needed, Used: u.Bytes, Limit: u.MaxBytes}
	}
	n, err := s.file.WriteAt(b, s.size)
	s.size += int64(n)
	return n, s.vault.fullDisk(needed, err)
}
