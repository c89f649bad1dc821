package userimport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"

	"tidemark/internal/protocol/auth"
	"tidemark/internal/storage/batch"
)

const (
	metadataDir   = "__cluster_metadata-0"
	maxBatchBytes = 64 << 20 // Kafka writes at most 8 MiB
)

// Types of Kafka's metadata records.
const (
	setCredential    = 11
	removeCredential = 22
	beginTransaction = 23
	endTransaction   = 24
	abortTransaction = 25
)

var (
	logFile        = regexp.MustCompile(`^(\d{20})(\.log|-\d+\.checkpoint)$`)
	snapshotFooter = []byte{0, 0, 0, 4} // the key of the control record that ends a snapshot
)

// replay applies metadata records in order.
type replay struct {
	credentials       map[ID]auth.Credential
	beforeTransaction map[ID]auth.Credential // nil outside a transaction
	next              int64                  // the offset expected next
	sawFooter         bool
}

// readMetadataLog replays the latest snapshot and the segments after it.
func (r *Result) readMetadataLog(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, metadataDir)); err == nil {
		dir = filepath.Join(dir, metadataDir)
	}
	snapshot, end, segments, err := listLog(dir)
	if err != nil {
		return err
	}
	p := &replay{credentials: r.Credentials}
	if snapshot != "" {
		if err := p.file(snapshot); err != nil {
			return err
		}
		if p.next = end; !p.sawFooter {
			return fmt.Errorf("%s: the snapshot is incomplete; copy it again", snapshot)
		}
	}
	for i, segment := range segments {
		if err := p.file(segment); errors.Is(err, batch.ErrShort) && i == len(segments)-1 {
			r.Warnings = append(r.Warnings, fmt.Sprintf("%s ends within a batch; changes from offset %d on are missing", segment, p.next))
		} else if err != nil {
			return err
		}
	}
	if r.Credentials = p.credentials; p.beforeTransaction != nil {
		r.Credentials, r.Warnings = p.beforeTransaction, append(r.Warnings, "skipped an unfinished metadata transaction at the end of the log")
	}
	return nil
}

// listLog returns the latest snapshot, its end offset, and the segments that may have later records.
func listLog(dir string) (snapshot string, end int64, segments []string, err error) {
	entries, err := os.ReadDir(dir) // sorted by name, and so by offset
	for _, e := range entries {
		switch m := logFile.FindStringSubmatch(e.Name()); {
		case m == nil:
		case m[2] == ".log":
			segments = append(segments, filepath.Join(dir, e.Name()))
		default:
			snapshot, segments = filepath.Join(dir, e.Name()), segments[max(0, len(segments)-1):]
			end, _ = strconv.ParseInt(m[1], 10, 64)
		}
	}
	if err == nil && snapshot == "" && len(segments) == 0 {
		err = fmt.Errorf("%s: contains no KRaft metadata log; give a copy of %s", dir, metadataDir)
	}
	return snapshot, end, segments, err
}

func splitBatches(data []byte, atEOF bool) (int, []byte, error) {
	if len(data) >= batch.Overhead {
		if size := batch.Overhead + int(binary.BigEndian.Uint32(data[8:])); size <= len(data) {
			return size, data[:size], nil
		}
	}
	if atEOF && len(data) > 0 {
		return 0, nil, batch.ErrShort
	}
	return 0, nil, nil
}

func (p *replay) file(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	batches := bufio.NewScanner(f)
	batches.Split(splitBatches)
	batches.Buffer(nil, maxBatchBytes)
	for err == nil && batches.Scan() {
		err = p.batch(batches.Bytes())
	}
	if err = errors.Join(err, batches.Err()); err != nil {
		return fmt.Errorf("%s: offset %d: %w", path, p.next, err)
	}
	return nil
}

func (p *replay) batch(raw []byte) error {
	h, err := batch.ParseHeader(raw)
	if err == nil {
		err = batch.VerifyCRC(raw)
	}
	if err != nil {
		return err
	}
	if int64(h.BaseOffset) > p.next {
		return fmt.Errorf("records up to offset %d are missing; copy all .log and .checkpoint files", h.BaseOffset)
	}
	records := batch.Records(raw, new(batch.Scratch))
	for records.Next() {
		if h.IsControl() {
			p.sawFooter = bytes.Equal(records.Record.Key, snapshotFooter)
		} else if int64(records.Record.Offset) >= p.next {
			if err := p.record(records.Record.Value); err != nil {
				return err
			}
		}
	}
	p.next = max(p.next, int64(h.NextOffset()))
	return records.Err()
}

func (p *replay) record(value []byte) error {
	in := kbin.Reader{Src: bytes.Clone(value)}
	frame, kind, version := in.Uvarint(), in.Uvarint(), in.Uvarint()
	if frame != 1 {
		return errors.New("not a KRaft metadata record")
	}
	switch kind {
	case beginTransaction:
		p.beforeTransaction = maps.Clone(p.credentials)
	case abortTransaction, endTransaction:
		if kind == abortTransaction && p.beforeTransaction != nil {
			p.credentials = p.beforeTransaction
		}
		p.beforeTransaction = nil
	case setCredential, removeCredential:
		id := ID{in.CompactString(), map[int8]string{1: auth.ScramSHA256, 2: auth.ScramSHA512}[in.Int8()]}
		if version != 0 || id.Mechanism == "" {
			return fmt.Errorf("unsupported SCRAM record (version %d)", version)
		}
		if delete(p.credentials, id); kind == setCredential {
			p.credentials[id] = auth.Credential{Salt: in.CompactBytes(), StoredKey: in.CompactBytes(), ServerKey: in.CompactBytes(), Iterations: int(in.Int32())}
		}
	}
	return in.Complete()
}
