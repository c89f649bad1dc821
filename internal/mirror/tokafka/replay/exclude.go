package replay

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Exclusions are the records that the operator leaves out. A record is left out if any rule matches it.
// Once the rules have been added, concurrent replays can share them.
type Exclusions struct {
	all       []*rule
	times     []*rule
	producers map[types.ProducerID][]*rule
	ranges    map[types.TopicPartition][]*rule
	records   map[position][]*rule
}

type position struct {
	types.TopicPartition
	offset types.Offset
}

// rule matches the offsets, if it is among the ranges, or else the timestamps from first to last.
type rule struct {
	text        string
	first, last int64
	anyTime     bool
	matched     atomic.Bool
}

// NewExclusions returns exclusions without a rule.
func NewExclusions() *Exclusions {
	return &Exclusions{
		producers: map[types.ProducerID][]*rule{}, ranges: map[types.TopicPartition][]*rule{}, records: map[position][]*rule{},
	}
}

func (x *Exclusions) add(list []*rule, r *rule) []*rule {
	x.all = append(x.all, r)
	return append(list, r)
}

// AddTime adds the timestamps FROM..TO, each in RFC 3339 or in milliseconds since 1970.
func (x *Exclusions) AddTime(text string) error {
	from, to, _ := strings.Cut(text, "..")
	first, firstErr := parseTime(from)
	last, lastErr := parseTime(to)
	if firstErr != nil || lastErr != nil || first > last {
		return fmt.Errorf("%q is not a period, such as 2026-12-26T04:41:00Z..2026-12-26T04:42:00Z", text)
	}
	x.times = x.add(x.times, &rule{text: text, first: first, last: last})
	return nil
}

func parseTime(text string) (int64, error) {
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return t.UnixMilli(), nil
	}
	return strconv.ParseInt(text, 10, 64)
}

// AddProducer adds a producer's records. The id -1 stands for all producers without idempotence.
func (x *Exclusions) AddProducer(id types.ProducerID) {
	x.producers[id] = x.add(x.producers[id], &rule{text: fmt.Sprint("producer ", id), anyTime: true})
}

var offsetsForm = regexp.MustCompile(`^([\w.-]+):(\d{1,9}):(\d{1,18})(?:-(\d{1,18}))?$`)

// AddOffsets adds TOPIC:PARTITION:OFFSET or TOPIC:PARTITION:FIRST-LAST.
func (x *Exclusions) AddOffsets(text string) error {
	m := offsetsForm.FindStringSubmatch(text)
	if m == nil {
		return fmt.Errorf("%.80q is not of the form orders:0:100 or orders:0:100-102", text)
	}
	number := func(digits string) int64 {
		n, _ := strconv.ParseInt(digits, 10, 64) // the form bounds it
		return n
	}
	tp, first, last := types.TopicPartition{Topic: m[1], Partition: int32(number(m[2]))}, number(m[3]), number(m[4])
	switch {
	case m[4] == "":
		at := position{TopicPartition: tp, offset: types.Offset(first)}
		x.records[at] = x.add(x.records[at], &rule{text: text, anyTime: true})
	case first > last:
		return fmt.Errorf("the offsets %q end before they begin", text)
	default:
		x.ranges[tp] = x.add(x.ranges[tp], &rule{text: text, first: first, last: last})
	}
	return nil
}

// lineMax bounds a line of a list, which can hold a whole exported record.
const lineMax = 256 << 20

// AddList adds each line of a list. A line has the form of AddOffsets, or is a record that Export has written.
func (x *Exclusions) AddList(list io.Reader) error {
	lines, before := bufio.NewScanner(list), len(x.all)
	lines.Buffer(nil, lineMax)
	for n := 1; lines.Scan(); n++ {
		var err error
		switch line := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff"))); {
		case len(line) == 0:
		case line[0] == '{':
			err = x.addExported(line)
		default:
			err = x.AddOffsets(string(line))
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
	}
	if lines.Err() == nil && len(x.all) == before {
		return errors.New("it lists no record")
	}
	return lines.Err()
}

// addExported also compares the timestamp, because a topic that was recreated has used its offsets twice.
func (x *Exclusions) addExported(line []byte) error {
	var r struct {
		Topic     string
		Partition *int32
		Offset    *types.Offset
		Timestamp *int64
	}
	if err := json.Unmarshal(line, &r); err != nil {
		return err
	}
	if r.Topic == "" || r.Partition == nil || r.Offset == nil {
		return errors.New("the record needs a topic, a partition and an offset, as vault export --restore prints them")
	}
	added := &rule{text: fmt.Sprintf("%s:%d:%d", r.Topic, *r.Partition, *r.Offset), anyTime: r.Timestamp == nil}
	if r.Timestamp != nil {
		added.first, added.last = *r.Timestamp, *r.Timestamp
	}
	at := position{TopicPartition: types.TopicPartition{Topic: r.Topic, Partition: *r.Partition}, offset: *r.Offset}
	x.records[at] = x.add(x.records[at], added)
	return nil
}

// excludes marks the rules that match a record of a request's entry. x may be nil.
func (x *Exclusions) excludes(r *Request, h *batch.Header, rec *batch.Record) (found bool) {
	if x == nil {
		return false
	}
	try := func(rules []*rule, value int64) {
		for _, rule := range rules {
			if rule.anyTime || rule.first <= value && value <= rule.last {
				rule.matched.Store(true)
				found = true
			}
		}
	}
	tp := types.TopicPartition{Topic: r.Entry.Topic, Partition: r.Entry.Partition}
	try(x.times, int64(rec.Timestamp))
	try(x.producers[h.ProducerID], int64(rec.Timestamp))
	try(x.records[position{TopicPartition: tp, offset: rec.Offset}], int64(rec.Timestamp))
	try(x.ranges[tp], int64(rec.Offset))
	return found
}

// Unmatched returns the rules that have not matched any record so far.
func (x *Exclusions) Unmatched() (rules []string) {
	for _, r := range x.all {
		if !r.matched.Load() {
			rules = append(rules, r.text)
		}
	}
	return rules
}

// Count returns what a replay to an empty topic would do, and tries every exclusion. It reads only the entry.
func Count(ctx context.Context, r Request) (out Result, err error) {
	fates, err := transactions(ctx, &r)
	if err != nil {
		return out, err
	}
	err = eachSelected(ctx, &r, fates, &out, func(*batch.Header, *batch.Record) error {
		out.Replayed++
		return nil
	})
	return out, err
}
