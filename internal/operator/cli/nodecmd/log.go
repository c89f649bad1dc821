package nodecmd

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// LogCmd is `tidemark log …`.
type LogCmd struct {
	Dump   logDumpCmd   `cmd:"" help:"Print the batches in a segment file or partition directory."`
	Verify logVerifyCmd `cmd:"" help:"Check every file in a partition directory and report corruption."`
	Epochs logEpochsCmd `cmd:"" help:"Print a partition's leader epochs and their start offsets."`
}

// pathFlags choose a folder or file and how to print.
type pathFlags struct {
	Path   string `arg:"" help:"A partition directory, such as DIR/orders-0, written by Tidemark or Apache Kafka." type:"existingpath"`
	Output string `short:"o" help:"Output format: table, wide, json or yaml." enum:"table,wide,json,yaml" default:"table"`
}

func (p pathFlags) target() cmdenv.Target { return cmdenv.Target{Output: p.Output} }

// batchRow is one batch as `log dump` prints it.
type batchRow struct {
	File          string      `json:"file"`
	Position      int64       `json:"position"`
	BaseOffset    int64       `json:"baseOffset"`
	LastOffset    int64       `json:"lastOffset"`
	Epoch         int32       `json:"leaderEpoch"`
	Records       int32       `json:"records"`
	Size          int         `json:"size"`
	Codec         string      `json:"codec"`
	CRC           uint32      `json:"crc"`
	CRCHolds      bool        `json:"crcHolds"`
	ProducerID    int64       `json:"producerId"`
	ProducerEpoch int16       `json:"producerEpoch"`
	BaseSequence  int32       `json:"baseSequence"`
	Transactional bool        `json:"transactional"`
	Control       string      `json:"control,omitempty"`
	MaxTimestamp  int64       `json:"maxTimestamp"`
	Contents      []recordRow `json:"contents,omitempty"`
	Fault         string      `json:"fault,omitempty"`
}

// recordRow is one record; bytes that are no text are base64 with a mark before them.
type recordRow struct {
	Offset    int64   `json:"offset"`
	Timestamp int64   `json:"timestamp"`
	Key       *string `json:"key"`
	Value     *string `json:"value"`
}

type logDumpCmd struct {
	pathFlags
	Records bool  `help:"Print the records too."`
	From    int64 `help:"Start at the batch that contains this offset." default:"0"`
	Limit   int   `help:"Maximum number of batches; 0 for all." default:"0"`
}

func (c *logDumpCmd) Run(s cmdenv.Streams) error {
	files, err := segmentFiles(c.Path)
	if err != nil {
		return err
	}
	rows := []batchRow{}
	var damage error
	for _, file := range files {
		err := log.DumpSegment(vfs.OS(), file, log.DumpOptions{Records: c.Records, From: types.Offset(c.From), Limit: c.left(len(rows))}, func(b *log.DumpedBatch) error {
			rows = append(rows, rowOf(filepath.Base(file), b))
			return nil
		})
		var corrupt *log.CorruptError
		if err != nil && !errors.As(err, &corrupt) {
			return err
		}
		damage = errors.Join(damage, err)
		if c.Limit > 0 && len(rows) >= c.Limit {
			break
		}
	}
	if err := c.target().Print(s.Out, rows, func() cmdenv.Table { return dumpTable(rows, c.Records) }); err != nil {
		return err
	}
	return damage
}

// left is how many batches may still be printed; 0 means no limit.
func (c *logDumpCmd) left(printed int) int {
	if c.Limit == 0 {
		return 0
	}
	return c.Limit - printed
}

// segmentFiles lists a folder's segments in order, or the one file that is named.
func segmentFiles(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if !strings.HasSuffix(path, ".log") {
			return nil, fmt.Errorf("%w: %s is not a segment file (.log)", cmdenv.ErrUsage, path)
		}
		return []string{path}, nil
	}
	files, err := filepath.Glob(filepath.Join(path, "*.log"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s holds no segment files (.log): name a partition's directory", path)
	}
	slices.Sort(files)
	return files, nil
}

func rowOf(file string, b *log.DumpedBatch) batchRow {
	h := &b.Header
	row := batchRow{File: file, Position: int64(b.Pos), BaseOffset: int64(h.BaseOffset), LastOffset: int64(h.LastOffset()), Epoch: int32(h.PartitionLeaderEpoch),
		Records: h.RecordsCount, Size: h.Size(), Codec: h.Compression().String(), CRC: h.CRC, CRCHolds: b.CRCError == nil, ProducerID: int64(h.ProducerID),
		ProducerEpoch: h.ProducerEpoch, BaseSequence: h.BaseSequence, Transactional: h.IsTransactional(), MaxTimestamp: int64(h.MaxTimestamp)}
	if b.Marker != nil {
		row.Control = b.Marker.Kind.String()
	}
	if err := errors.Join(b.CRCError, b.RecordsError); err != nil {
		row.Fault = err.Error()
	}
	for _, r := range b.Records {
		row.Contents = append(row.Contents, recordRow{Offset: int64(r.Offset), Timestamp: int64(r.Timestamp), Key: text(r.Key), Value: text(r.Value)})
	}
	return row
}

// text shows bytes as text if they are, as base64 else; nil is null.
func text(b []byte) *string {
	if b == nil {
		return nil
	}
	s := string(b)
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' }) {
		s = "base64:" + base64.StdEncoding.EncodeToString(b)
	}
	return &s
}

func orNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

func dumpTable(rows []batchRow, records bool) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"FILE", "POSITION", "BASE", "LAST", "EPOCH", "RECORDS", "SIZE", "CODEC", "CRC", "PRODUCER", "KIND", "ERROR"}}
	if records {
		out.Columns = []string{"OFFSET", "EPOCH", "TIMESTAMP", "KEY", "VALUE"}
	}
	for _, r := range rows {
		if records {
			for _, c := range r.Contents {
				out.Rows = append(out.Rows, []string{fmt.Sprint(c.Offset), fmt.Sprint(r.Epoch), fmt.Sprint(c.Timestamp), orNull(c.Key), orNull(c.Value)})
			}
			continue
		}
		producer, kind := "-", "data"
		if r.ProducerID >= 0 {
			producer = fmt.Sprintf("%d/%d/%d", r.ProducerID, r.ProducerEpoch, r.BaseSequence)
		}
		if r.Transactional {
			kind = "transactional"
		}
		if r.Control != "" {
			kind = r.Control
		}
		out.Rows = append(out.Rows, []string{r.File, fmt.Sprint(r.Position), fmt.Sprint(r.BaseOffset), fmt.Sprint(r.LastOffset), fmt.Sprint(r.Epoch), fmt.Sprint(r.Records),
			fmt.Sprint(r.Size), r.Codec, fmt.Sprintf("%08x", r.CRC), producer, kind, cmdenv.OrDash(r.Fault)})
	}
	return out
}

type logVerifyCmd struct{ pathFlags }

// verifyRow is what `log verify` prints.
type verifyRow struct {
	Path     string   `json:"path"`
	Segments int      `json:"segments"`
	Batches  int64    `json:"batches"`
	Records  int64    `json:"records"`
	Bytes    int64    `json:"bytes"`
	Problems []string `json:"problems"`
}

func (c *logVerifyCmd) Run(s cmdenv.Streams) error {
	dir, err := filepath.Abs(c.Path) // the journal is in the parent directory
	if err != nil {
		return err
	}
	r, err := log.VerifyDir(vfs.OS(), dir)
	if err != nil {
		return err
	}
	row := verifyRow{Path: c.Path, Segments: len(r.Segments), Problems: []string{}}
	for _, seg := range r.Segments {
		row.Batches += int64(seg.Batches)
		row.Records += seg.Records
		row.Bytes += int64(seg.Bytes)
	}
	for _, p := range r.Problems {
		row.Problems = append(row.Problems, p.Error())
	}
	err = c.target().Print(s.Out, row, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{fmt.Sprintf("%d segments, %d batches, %d records, %s: %d problems", row.Segments, row.Batches, row.Records, cmdenv.BytesText(row.Bytes), len(row.Problems))}}
		for _, p := range row.Problems {
			out.Rows = append(out.Rows, []string{p})
		}
		return out
	})
	if err == nil && len(row.Problems) > 0 {
		err = fmt.Errorf("%s: %d problems", c.Path, len(row.Problems))
	}
	return err
}

type logEpochsCmd struct{ pathFlags }

// epochRow is one entry of the history.
type epochRow struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
}

func (c *logEpochsCmd) Run(s cmdenv.Streams) error {
	file, err := filepath.Abs(c.Path)
	if err != nil {
		return err
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		file = filepath.Join(file, epoch.CheckpointFile)
	}
	data, err := dirfiles.ReadCheckpoint(vfs.OS(), filepath.Dir(file), filepath.Base(file))
	if err != nil {
		return err
	}
	entries, err := epoch.ParseCheckpoint(data)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	rows := []epochRow{}
	for _, e := range entries {
		rows = append(rows, epochRow{Epoch: int32(e.Epoch), Start: int64(e.Start)})
	}
	return c.target().Print(s.Out, rows, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"EPOCH", "START"}}
		for _, r := range rows {
			out.Rows = append(out.Rows, []string{fmt.Sprint(r.Epoch), fmt.Sprint(r.Start)})
		}
		return out
	})
}
