package truncate

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/stoppedkafka"
	"tidemark/internal/storage/vfs"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// story is a log with one offset for each batch.
type story struct {
	batches [][]byte
	rolls   []int // the offsets at which segments begin
	history epoch.History
}

// tell builds a log from words. "e2" begins an epoch and "|" a segment. "7+" is a transactional record of producer 7,
// "7c" its commit and "7a" its abort. Any other word is a plain record. "k=v" and "7+k=v" have a key, and "k=" is a
// tombstone. The cleaner has removed a word that ends in "!".
func tell(t *testing.T, words string) story {
	t.Helper()
	s, current := story{rolls: []int{0}}, types.LeaderEpoch(0)
	sequences := map[types.ProducerID]int32{}
	for word := range strings.FieldsSeq(words) {
		at, producer := types.Offset(len(s.batches)), types.ProducerID(word[0]-'0')
		options := batch.BuilderOptions{}
		var raw []byte
		switch isProducer := producer >= 0 && producer <= 9; {
		case word == "|":
			s.rolls = append(s.rolls, len(s.batches))
			continue
		case word[0] == 'e' && len(word) == 2:
			current = types.LeaderEpoch(word[1] - '0')
			continue
		case isProducer && word[1] == 'c':
			raw = batch.NewMarker(batch.Commit, producer, 0, 0, 1)
		case isProducer && word[1] == 'a':
			raw = batch.NewMarker(batch.Abort, producer, 0, 0, 1)
		case isProducer:
			options.Producer, options.Transactional = &batch.Producer{ID: producer, BaseSequence: sequences[producer]}, true
			sequences[producer]++
			fallthrough
		default:
			builder := batch.NewBuilder(options)
			builder.Append(1, keyOf(word), valueOf(word))
			var err error
			raw, err = builder.Build()
			check(t, err)
		}
		batch.Stamp(raw, at, current)
		_, err := s.history.Assign(current, at)
		check(t, err)
		if strings.HasSuffix(word, "!") {
			raw = nil
		}
		s.batches = append(s.batches, raw)
	}
	return s
}

func keyOf(word string) []byte {
	if key, _, keyed := strings.Cut(word, "="); keyed {
		return []byte(key[len(key)-1:])
	}
	return nil
}

func valueOf(word string) []byte {
	if strings.HasSuffix(word, "=") {
		return nil
	}
	return []byte(word)
}

// kafkaUser owns the files if the test may give them away.
const kafkaUser = 4242

// disk is the log directory of a stopped broker.
type disk struct {
	t   *testing.T
	dir string
}

func newDisk(t *testing.T, clean bool) disk {
	d := disk{t: t, dir: t.TempDir()}
	d.write("meta.properties", "#\n#Thu Jan 01 00:00:00 UTC 2026\nnode.id=2\nversion=1\ncluster.id=source\n")
	d.write(log.CleanerFile, "")
	if clean {
		d.write(".kafka_cleanshutdown", `{"version":0,"brokerEpoch":7}`)
	} else {
		d.write(".lock", "")
	}
	return d
}

func (d disk) path(name string) string { return filepath.Join(d.dir, name) }

func (d disk) write(name, content string) {
	d.t.Helper()
	check(d.t, os.MkdirAll(filepath.Dir(d.path(name)), 0o755))
	check(d.t, os.WriteFile(d.path(name), []byte(content), 0o644))
	if os.Geteuid() == 0 {
		check(d.t, os.Chown(d.path(name), kafkaUser, kafkaUser))
	}
}

func (d disk) read(name string) string {
	d.t.Helper()
	data, err := os.ReadFile(d.path(name))
	check(d.t, err)
	return string(data)
}

func segment(replica string, base int, suffix string) string {
	return filepath.Join(replica, log.FileName(types.Offset(base), suffix))
}

// add writes a replica as Kafka does, with an index entry for every batch but the first.
func (d disk) add(replica string, s story) {
	ends := append(slices.Clone(s.rolls[1:]), len(s.batches))
	for i, base := range s.rolls {
		var records, index []byte
		for n, raw := range s.batches[base:ends[i]] {
			if len(records) > 0 && raw != nil {
				index = append(index, 0, 0, 0, byte(n), 0, 0, byte(len(records)>>8), byte(len(records)))
			}
			records = append(records, raw...)
		}
		d.write(segment(replica, base, ".log"), string(records))
		d.write(segment(replica, base, ".index"), string(index)+strings.Repeat("\x00", 64))
		d.write(segment(replica, base, ".timeindex"), "")
		d.write(segment(replica, ends[i], ".snapshot"), "")
	}
	d.write(replica+"/leader-epoch-checkpoint", string(epoch.FormatCheckpoint(s.history.Entries())))
	d.write(replica+"/partition.metadata", "version: 0\ntopic_id: AQAAAAAAAAAAAAAAAAAAAA")
}

// records returns the content of a replica's segments.
func (d disk) records(replica string) (all string) {
	names, err := filepath.Glob(d.path(replica + "/*.log"))
	check(d.t, err)
	for _, name := range names {
		all += d.read(filepath.Join(replica, filepath.Base(name)))
	}
	return all
}

// files returns the content of every file by its name.
func (d disk) files() map[string]string {
	files := map[string]string{}
	check(d.t, fs.WalkDir(os.DirFS(d.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name] = d.read(name)
		}
		return err
	}))
	return files
}

// run is the whole command.
func (d disk) run(fsys vfs.FS, s Standby) (*Plan, error) {
	files, err := stoppedkafka.Open(fsys, []string{d.dir}, false)
	if err != nil {
		return nil, err
	}
	defer files.Close()
	plan, err := Prepare(d.t.Context(), files, s, "standby")
	if err == nil {
		_, err = plan.Apply(d.t.Context(), func(int64, int64) {})
	}
	return plan, err
}

func joined(batches [][]byte) string { return string(slices.Concat(batches...)) }

// standby has mirrored the same log for every partition of the topic orders.
type standby struct {
	mirrored  story
	compacted bool
	expired   bool // it has deleted the mirrored records
	aborted   []status.SpanningTransaction
	uploadErr error

	mu                sync.Mutex
	headers           []status.TailHeader
	tails             []string
	reports           []meta.TruncatedBroker
	compares, uploads int
	gapReads          int
}

func (s *standby) CompareReplicas(_ context.Context, _ string, q status.TruncationQuery) (out status.TruncationPoints, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.compares++
	end := types.Offset(len(s.mirrored.batches))
	for _, r := range q.Replicas {
		point := status.TruncationPoint{FailedOver: r.Topic == "orders", Compacted: s.compacted, Aborted: s.aborted}
		point.Epoch, point.End = s.mirrored.history.EndOffsetFor(r.Epoch, 0, end)
		if r.Epoch < 0 {
			point.End = end
		}
		if point.End = min(point.End, r.End); point.End > 0 && !s.expired {
			h, _ := batch.ParseHeader(s.mirrored.batches[point.End-1])
			point.Last = &status.BatchIdentity{Offset: h.BaseOffset, Epoch: h.PartitionLeaderEpoch, CRC: h.CRC}
		}
		if len(r.Gaps) > 0 {
			s.readGap(r.Gaps[0].From, &point)
		}
		for _, h := range s.headers {
			if h.Partition == r.Partition {
				point.Digests = append(point.Digests, h.Digest)
				point.FirstSavedAt = 1
				point.Covered = point.Covered || h.To >= r.LogEnd
			}
		}
		out.Points = append(out.Points, point)
	}
	return out, nil
}

// readGap covers only one offset.
func (s *standby) readGap(at types.Offset, point *status.TruncationPoint) {
	s.gapReads++
	point.GapsEnd = at + 1
	if it := batch.Records(s.mirrored.batches[at], nil); it.Next() && it.Record.Key != nil {
		point.InGaps = []status.GapRecord{{Offset: at, Key: status.GapKey(it.Record.Key), Tombstone: it.Record.Value == nil}}
	}
}

func (s *standby) UploadTails(_ context.Context, _ string, upload io.Reader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uploads++
	for in := bufio.NewReader(upload); s.uploadErr == nil; {
		line, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		var h status.TailHeader
		if err := errors.Join(err, json.Unmarshal(line, &h)); err != nil {
			return err
		}
		tail := make([]byte, h.Bytes)
		if _, err := io.ReadFull(in, tail); err != nil {
			return fmt.Errorf("the tail is incomplete: %w", err)
		}
		s.headers, s.tails = append(s.headers, h), append(s.tails, string(tail))
	}
	return s.uploadErr
}

func (s *standby) ReportTruncation(_ context.Context, _ string, r status.TruncationReport) (status.TruncationStatus, error) {
	s.reports = append(s.reports, r.Broker)
	return status.TruncationStatus{}, nil
}

func (s *standby) TruncationStatus(context.Context, string) (status.TruncationStatus, error) {
	return status.TruncationStatus{Brokers: s.reports}, nil
}

func (s *standby) isDone() bool { return len(s.reports) > 0 && s.reports[len(s.reports)-1].Finished }
