// Package replay writes records that a cut removed, and that a vault kept, into
// a topic again, as any Kafka client could.
//
// Each replayed record keeps its key, value, headers and timestamp and gets
// headers that name where it was: topic, partition, offset, leader epoch,
// timeline and vault entry. By these and the content a replay recognises what an earlier one
// wrote, also one that was interrupted: repeating it writes nothing twice, as
// long as the topic still has what was written. Control records, records of aborted
// transactions and, unless asked for, records of transactions that the entry leaves open are left out.
//
// In a compacted topic, a record is also left out if its key has been written or deleted since, or may have been.
// Positions in the log decide what is newer, because producers choose the timestamps. Those decide only between
// records that two clusters accepted after a failover. Request.InOrder applies the first rule to any topic, and to the
// topic's other partitions if their number has changed.
//
// It doesn't read vault files and decides nothing about logs. Tested in test/e2e
// against running nodes.
package replay

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// Names of the headers that a replayed record gets behind its own.
const (
	HeaderTopic     = "tidemark.origin.topic"
	HeaderPartition = "tidemark.origin.partition"
	HeaderOffset    = "tidemark.origin.offset"
	HeaderEpoch     = "tidemark.origin.epoch"
	HeaderTimeline  = "tidemark.origin.timeline"
	HeaderEntry     = writeback.HeaderReplayed
	// HeaderTimestamp precedes those in a topic with LogAppendTime, which replaces the timestamp itself.
	HeaderTimestamp = "tidemark.origin.timestamp"
	// HeaderCompared comes between them if a client replays a key in order, in a topic that is not compacted. Its value is the
	// offset below which the partition had no newer record with that key.
	HeaderCompared = "tidemark.origin.compared"

	originHeaders = 6
)

// ErrUnreadable is matched by the error of a replay that could not read its entry, and has written nothing.
var ErrUnreadable = errors.New("cannot read the records to replay")

// ErrExpired is the error of a replay whose records retention would delete at once. It has written nothing.
var ErrExpired = errors.New("they are so old that Kafka would delete them at once, " +
	"so raise retention.ms there before you replay them")

// Request says what is replayed and where to.
type Request struct {
	// Entry is the vault's entry; Open gives its raw batches, one behind the other, each time anew.
	Entry vault.Entry
	Open  func(ctx context.Context) (io.ReadCloser, error)
	// Bootstrap are the target cluster's addresses.
	Bootstrap []string
	// Connect says what they want: TLS and a log-in; nil for neither.
	Connect []kgo.Opt
	// Local, if set, is the target partition, and no client is used.
	Local Log
	// LocalSibling, if set, returns another partition of Local's topic for reading, or nil if this node has no complete copy.
	LocalSibling func(partition int32) Log
	// Topic and Partition are the target; an empty topic means the entry's own.
	Topic     string
	Partition int32
	// OpenTransactions: also records of transactions that the entry neither commits nor aborts.
	OpenTransactions bool
	// Rewritten are the producers of exactly-once output, which is left out.
	Rewritten []types.ProducerID
	// Own are those producers' transactions that are replayed all the same.
	Own []meta.Transactions
	// Only, if set, limits the replay to these offsets of the entry.
	Only *batch.Range
	// CommittedFrom leaves out the records below this offset, unless their transaction commits there or later.
	CommittedFrom types.Offset
	// Exclude, if set, leaves out the records that it matches.
	Exclude *Exclusions
	// Deliver also writes the records that the topic has at their own offsets, for consumers that are past them.
	Deliver bool
	// TailEnd, if positive, is where the tail that the topic has kept ends. Deliver looks for retries only from there on.
	TailEnd types.Offset
	// WritableFrom is set if the destination is a promoted standby, which has the entry's topic id but never had its tail.
	// It is the first offset that clients could write there.
	WritableFrom *types.Offset
	// Retries, if set, is the standby's verdict on the entry, and covers all that the destination has accepted since.
	Retries *vault.Retries
	// TopicID and Settings describe the target.
	TopicID  types.TopicID
	Settings Settings
	// Divergence, if set, is what the return or restore that made the entry knows about newer records.
	Divergence *meta.Divergence
	// ReturnEnd is where the partition ended after the return that Divergence is from, and otherwise 0. Both clusters may
	// have accepted writes until then.
	ReturnEnd types.Offset
	// Stay, if set, has the Entry and Open of the entry with the records of Divergence.Stay.
	Stay *Request
	// KeepsTombstones is set if the destination still has every tombstone from the Divergence on.
	KeepsTombstones bool
	// NewestSaved, if positive, is the latest timestamp in the entries of SameLog. A replay into a Local log that is not
	// compacted then decodes no batch that begins later. An earlier replay has kept the timestamps.
	NewestSaved types.Millis
	// SameLog are the ids of the entries from the same topic id and partition, and Earlier of others that precede this one.
	SameLog, Earlier []string
	// Insist also writes the records that would count as Result.Uncertain.
	Insist bool
	// InOrder leaves out the records that would follow a newer one with the same key, also if the topic is not compacted.
	// It also leaves out those that their producer may have sent again.
	InOrder bool
	// DryRun: only count.
	DryRun bool
	// Progress, if set, is called now and then during a long read of the destination.
	Progress func(at, end types.Offset)

	// belongs, if set, chooses the records of Partition among those that RunPlaced distributes.
	belongs func(key []byte) bool
	// siblings is nil unless newer records with the entry's keys can be in other partitions.
	siblings *siblings
	// holdsTransactions leaves out all committed transactions, because any of them may be exactly-once output.
	holdsTransactions bool
	// lacksNewer is set if the destination is known to have lost newer records, whatever its offsets show.
	lacksNewer bool
	// keepsProducerIDs is set if the destination is the log that failed over, which has its batches as their producers have sent them.
	keepsProducerIDs bool
	// lacksKeys is set if a replay in order has found no key in the selected records.
	lacksKeys bool
	// onlyOutput selects the records of Rewritten instead, because an earlier replay has dealt with the others.
	onlyOutput bool
	// settledEarlier are the records that earlier replays in order have written or found. This replay adds its own to
	// settled. Either may be nil.
	settledEarlier, settled *offsetSet
	// comparedTo, unless it is nil, is the value of HeaderCompared.
	comparedTo []byte
	// codec compresses what is written. It is one that the entry's producers have used, so its consumers can read it.
	codec batch.Codec
}

// Result says what a replay did, or would do.
type Result struct {
	Entry     string `json:"entry"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	DryRun    bool   `json:"dryRun"`
	// Replayed were written now; Present were there already.
	Replayed int64 `json:"replayed"`
	Present  int64 `json:"present"`
	// InPlace counts the present records that the topic never lost, as opposed to replayed ones.
	InPlace int64 `json:"inPlace,omitempty"`
	// Retried counts the present records that their producers have written again.
	Retried int64 `json:"retried,omitempty"`
	// Control, Aborted and Open records were left out.
	Control int64 `json:"control"`
	Aborted int64 `json:"aborted"`
	Open    int64 `json:"open"`
	// Rewritten counts the records of Request.Rewritten that were left out.
	Rewritten int64 `json:"rewritten,omitempty"`
	// Transactional counts the records that were left out because their transactions may be exactly-once output.
	Transactional int64 `json:"transactional,omitempty"`
	// Unselected counts the records outside Request.Only, without markers and aborted records.
	Unselected int64 `json:"unselected,omitempty"`
	// Excluded and Older count the records that Request.Exclude and Request.CommittedFrom left out.
	Excluded int64 `json:"excluded,omitempty"`
	Older    int64 `json:"older,omitempty"`
	// Superseded records were left out of a compacted topic because their key has a newer record, or they have no key.
	Superseded int64 `json:"superseded,omitempty"`
	// Keyless counts those of them that have no key. No newer record stands in for these.
	Keyless int64 `json:"-"`
	// Overtaken records were left out of another topic for the first of those reasons, or because newer records have expired.
	// In any topic, it includes those whose key may have a newer record in another partition. The vault keeps them.
	Overtaken int64 `json:"overtaken,omitempty"`
	// Unchecked counts those of them that may have been sent again, or whose key may have had a newer record that is gone.
	Unchecked int64 `json:"unchecked,omitempty"`
	// MayBeRetried counts the unchecked ones that wait only for the first reason. None of them is in a transaction.
	MayBeRetried int64 `json:"-"`
	// Uncertain records were left out because their key may have had a newer record that is gone.
	Uncertain int64 `json:"uncertain,omitempty"`
	// Repeated counts other producers' records that were appended again, because a replayed one had overwritten them.
	Repeated int64 `json:"repeated,omitempty"`
	// Restamped is set if the topic gives the replayed records a new timestamp.
	Restamped bool `json:"restamped,omitempty"`
	// FirstOffset and LastOffset are where the replayed records went, -1 if none did.
	FirstOffset types.Offset `json:"firstOffset"`
	LastOffset  types.Offset `json:"lastOffset"`
}

// origin is where a record was. Two records share it only if their topic was recreated.
type origin struct {
	topic     string
	partition string
	offset    string
	epoch     string
	timeline  string
}

// Run writes the entry's records that the destination does not have.
func Run(ctx context.Context, r Request) (Result, error) {
	r.Topic = cmp.Or(r.Topic, r.Entry.Topic)
	out := Result{Entry: r.Entry.ID, Topic: r.Topic, Partition: r.Partition, DryRun: r.DryRun, FirstOffset: types.NoOffset, LastOffset: types.NoOffset}
	if r.Entry.DamagedBytes > 0 {
		return out, fmt.Errorf("entry %s holds %d bytes that are not a complete batch: export it with --format segments to inspect them", r.Entry.ID, r.Entry.DamagedBytes)
	}
	lists, err := lineage(&r.Entry)
	if err != nil {
		return out, err
	}
	fates, err := transactions(ctx, &r)
	if err != nil {
		return out, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	counted := out
	selected, err := selectionOf(ctx, &r, fates, &counted)
	if err != nil {
		return out, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if r.Local != nil && selected.records == 0 { // nothing in the log can change the result
		return counted, nil
	}
	if err := r.lookForKeys(ctx, fates); err != nil {
		return out, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if err := r.searchSiblings(ctx); err != nil {
		return out, err
	}
	return r.write(ctx, lists, fates, selected, out)
}

// write compares the selected records with the destination, and appends those that are due. It continues the counts of out.
func (r *Request) write(
	ctx context.Context, lists names, fates map[types.Offset]fate, selected selection, out Result,
) (Result, error) {
	w, release, err := openDestination(ctx, r, &out)
	if err != nil {
		return out, err
	}
	defer release()
	present, keys, err := findPresent(ctx, r, w, fates)
	if err != nil {
		return out, fmt.Errorf("find the records that the topic already has: %w", err)
	}
	if local, isLocal := w.(*localWriter); isLocal {
		local.keys = keys
	} else if keys != nil && !r.Settings.Compact {
		r.comparedTo = strconv.AppendInt(nil, int64(present.last+1), 10)
	}
	wouldExpire, err := r.wouldExpire(ctx, w, present.last+1, selected.newest)
	if err != nil {
		return out, err
	}
	mayBeReplayed, err := r.mayHaveLostReplayed(ctx, w, selected.oldest)
	if err != nil {
		return out, err
	}
	err = eachSelected(ctx, r, fates, &out, func(h *batch.Header, rec *batch.Record) error {
		id := lists.originOf(r, h, rec)
		written := record(r, id, rec)
		r.settled.set(rec.Offset, true)
		switch {
		case present.countsAsPresent(r, id, written, &out):
		case r.holdsTransactions && fates[h.BaseOffset].isCommitted():
			out.Transactional++
		case keys.leavesOut(h, rec, &out):
		case present.mayBeRetried(r, h, rec.Offset):
			out.MayBeRetried++
			r.noteUnchecked(rec.Offset, &out)
		case mayBeReplayed, r.isTailAgain(rec.Offset):
			r.noteUnchecked(rec.Offset, &out)
		case wouldExpire:
			return ErrExpired
		case r.DryRun:
			out.Replayed++
		default:
			return w.write(ctx, written)
		}
		return nil
	})
	if err == nil {
		err = w.flush(ctx)
	}
	out.Restamped = r.Settings.LogAppendTime && out.Replayed > 0
	if err == nil && keys != nil && !r.DryRun {
		err = keys.repeatOverwritten(ctx, w, &out)
	}
	return out, err
}

// selection is what a request replays, before any comparison with the destination.
type selection struct {
	records        int64
	oldest, newest types.Millis
}

// selectionOf counts the other records in out.
func selectionOf(ctx context.Context, r *Request, fates map[types.Offset]fate, out *Result) (selection, error) {
	s := selection{oldest: math.MaxInt64, newest: types.NoTimestamp}
	err := eachSelected(ctx, r, fates, out, func(_ *batch.Header, rec *batch.Record) error {
		s.records++
		s.oldest, s.newest = min(s.oldest, rec.Timestamp), max(s.newest, rec.Timestamp)
		return nil
	})
	return s, err
}

// eachSelected visits the records that the request replays, and counts the others in out.
func eachSelected(
	ctx context.Context, r *Request, fates map[types.Offset]fate, out *Result, visit func(*batch.Header, *batch.Record) error,
) error {
	return walk(ctx, r, func(h *batch.Header, raw []byte) error {
		fate := fates[h.BaseOffset]
		return eachRecord(raw, func(rec *batch.Record) error {
			switch {
			case rec.Offset < r.Entry.From || rec.Offset >= r.Entry.To: // a segment's batches below the log start went with it
			case r.settledEarlier.has(rec.Offset):
				if r.belongs == nil { // RunPlaced counts them once
					out.Present++
				}
			case out.passesOver(r, h, fate, rec.Offset):
			case fate == committedEarlier, fate == plain && rec.Offset < r.CommittedFrom:
				out.Older++
			case r.Exclude.excludes(r, h, rec):
				out.Excluded++
				r.settled.set(rec.Offset, true) // the next replay may lack the exclusion
			case r.belongs != nil && !r.belongs(rec.Key):
			default:
				return visit(h, rec)
			}
			return nil
		})
	})
}

func (r *Request) isRewritten(h *batch.Header, f fate) bool {
	return h.IsTransactional() && !h.IsControl() && f != committedOwn && slices.Contains(r.Rewritten, h.ProducerID)
}

// outcomeOf returns the fate of the batches that a marker ends.
func (r *Request) outcomeOf(m batch.Marker, at types.Offset) fate {
	isOwn := func(t meta.Transactions) bool {
		return t.Producer == m.ProducerID && t.First <= m.ProducerEpoch && m.ProducerEpoch <= t.Last
	}
	switch {
	case m.Kind != batch.Commit:
		return aborted
	case at < r.CommittedFrom:
		return committedEarlier
	case slices.ContainsFunc(r.Own, isOwn):
		return committedOwn
	}
	return committed
}

// passesOver counts a record of the entry that the request does not replay.
func (out *Result) passesOver(r *Request, h *batch.Header, f fate, at types.Offset) bool {
	switch {
	case r.onlyOutput && f != aborted && !h.IsControl() && !r.isRewritten(h, f):
		out.Present++
		r.settled.set(at, true)
	case !r.onlyOutput && f != aborted && r.isRewritten(h, f):
		out.Rewritten++
	case f != aborted && !h.IsControl() && r.Only != nil && (at < r.Only.From || at >= r.Only.To):
		out.Unselected++
	default:
		return out.leftOut(h, f, r.OpenTransactions)
	}
	return true
}

// leftOut counts a record that isn't to be replayed.
func (out *Result) leftOut(h *batch.Header, f fate, open bool) bool {
	switch {
	case h.IsControl():
		out.Control++
	case f == aborted:
		out.Aborted++
	case f == undecided && !open:
		out.Open++
	default:
		return false
	}
	return true
}

// names are the timelines of an entry's records.
type names struct{ list timeline.List }

func lineage(e *vault.Entry) (names, error) {
	text, ok := e.TimelinesBefore.(string)
	if raw, fresh := e.TimelinesBefore.(json.RawMessage); fresh { // saved by this process, and never decoded
		ok = json.Unmarshal(raw, &text) == nil
	}
	if !ok {
		return names{}, nil
	}
	c, err := timeline.ParseCheckpoint([]byte(text))
	if err != nil {
		return names{}, fmt.Errorf("timelines of entry %s: %w", e.ID, err)
	}
	return names{c.List}, nil
}

// nameOf is the timeline on which records of an epoch were written; empty if it isn't known.
func (n names) nameOf(epoch types.LeaderEpoch) string {
	name := ""
	for _, t := range n.list {
		if t.FirstEpoch <= epoch {
			name = t.ID
		}
	}
	return name
}

// originOf returns where one of the entry's records was.
func (n names) originOf(r *Request, h *batch.Header, rec *batch.Record) origin {
	return origin{
		topic: r.Entry.Topic, partition: strconv.Itoa(int(r.Entry.Partition)), offset: strconv.FormatInt(int64(rec.Offset), 10),
		epoch: strconv.Itoa(int(h.PartitionLeaderEpoch)), timeline: n.nameOf(h.PartitionLeaderEpoch),
	}
}

// record is what is written for a kept record.
func record(r *Request, id origin, rec *batch.Record) *kgo.Record {
	out := asClientRecord(rec)
	out.Topic, out.Partition = r.Topic, r.Partition
	if r.Settings.LogAppendTime {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: HeaderTimestamp, Value: strconv.AppendInt(nil, int64(rec.Timestamp), 10)})
	}
	if r.comparedTo != nil && rec.Key != nil {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: HeaderCompared, Value: r.comparedTo})
	}
	for _, h := range [originHeaders][2]string{{HeaderTopic, id.topic}, {HeaderPartition, id.partition}, {HeaderOffset, id.offset}, {HeaderEpoch, id.epoch}, {HeaderTimeline, id.timeline}, {HeaderEntry, r.Entry.ID}} {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	return out
}

// originOf reads the headers that record writes; of a record that was replayed twice the last ones count.
func originOf(headers []kgo.RecordHeader) (origin, bool) {
	var id origin
	var found bool
	for _, h := range headers {
		switch h.Key {
		case HeaderTopic:
			id.topic = string(h.Value)
		case HeaderPartition:
			id.partition = string(h.Value)
		case HeaderOffset:
			id.offset, found = string(h.Value), true
		case HeaderEpoch:
			id.epoch = string(h.Value)
		case HeaderTimeline:
			id.timeline = string(h.Value)
		}
	}
	return id, found
}

// fate is what became of a transactional batch, as far as the entry says.
type fate int8

const (
	plain fate = iota // not transactional
	committed
	aborted
	undecided
	committedEarlier // below Request.CommittedFrom
	committedOwn     // one of Request.Own
)

func (f fate) isCommitted() bool { return f == committed || f == committedOwn }

// transactions walks the entry once and decides the fate of each transactional batch, by its base offset.
// It also sets the request's codec.
func transactions(ctx context.Context, r *Request) (map[types.Offset]fate, error) {
	fates := map[types.Offset]fate{}
	open := map[types.ProducerID][]types.Offset{}
	err := walk(ctx, r, func(h *batch.Header, raw []byte) error {
		if h.Compression() != batch.None {
			r.codec = h.Compression()
		}
		switch {
		case !h.IsTransactional():
		case !h.IsControl():
			fates[h.BaseOffset] = undecided
			open[h.ProducerID] = append(open[h.ProducerID], h.BaseOffset)
		default:
			m, err := batch.ParseMarker(raw)
			if err != nil {
				return nil // a control record that is no marker ends nothing
			}
			end := r.outcomeOf(m, h.BaseOffset)
			for _, base := range open[h.ProducerID] {
				fates[base] = end
			}
			delete(open, h.ProducerID)
		}
		return nil
	})
	return fates, err
}

// walk visits the entry's batches in order; raw holds until the next one.
func walk(ctx context.Context, r *Request, visit func(h *batch.Header, raw []byte) error) error {
	body, err := r.Open(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	in := bufio.NewReaderSize(body, 1<<20)
	var raw []byte
	for {
		head, err := in.Peek(batch.HeaderSize)
		if errors.Is(err, io.EOF) && len(head) == 0 {
			return nil
		}
		if err != nil {
			return fmt.Errorf("entry %s: %w", r.Entry.ID, err)
		}
		h, err := batch.ParseHeader(head)
		if err != nil {
			return fmt.Errorf("entry %s: %w", r.Entry.ID, err)
		}
		if cap(raw) < h.Size() {
			raw = make([]byte, h.Size())
		}
		raw = raw[:h.Size()]
		if _, err := io.ReadFull(in, raw); err != nil {
			return fmt.Errorf("entry %s: %w", r.Entry.ID, err)
		}
		if err := batch.VerifyCRC(raw); err != nil {
			return fmt.Errorf("entry %s, batch at offset %d: %w", r.Entry.ID, h.BaseOffset, err)
		}
		if err := visit(&h, raw); err != nil {
			return err
		}
	}
}

// eachRecord visits the records of a batch; their bytes are their own.
func eachRecord(raw []byte, visit func(*batch.Record) error) error {
	own := append([]byte(nil), raw...) // what is produced is sent after the next batch was read
	it := batch.Records(own, nil)
	for it.Next() {
		if err := visit(&it.Record); err != nil {
			return err
		}
	}
	return it.Err()
}
