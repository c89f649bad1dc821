package mirrorcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorPositionsCmd struct {
	named
	Lower string `help:"Print this file with its offsets lowered to the safe positions; - is standard input. Offsets are lines such as {\"orders\":{\"0\":150}}, as in Spark's checkpoints. Of MirrorMaker 2's offset records, as lines of KEY, a tab and VALUE, it prints only the lowered ones." placeholder:"FILE"`
}

// position is the first offset of a partition at which this cluster's records can differ from the source's.
type position struct {
	Topic      string       `json:"topic"`
	Partition  int32        `json:"partition"`
	SafeOffset types.Offset `json:"safeOffset"`
	// SourceEnd is as last seen, -1 if never. The source may have gone further.
	SourceEnd types.Offset `json:"sourceEnd"`
}

// offsets are by topic and partition.
type offsets map[string]map[int32]types.Offset

func (c *mirrorPositionsCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	st, err := cl.Status(ctx, c.Name)
	if err != nil {
		return err
	}
	list := safePositions(st)
	if len(list) == 0 {
		return fmt.Errorf("mirror %s has not failed over; positions exist only after a failover", c.Name)
	}
	if c.Lower != "" {
		return c.lower(s, st)
	}
	if left := len(st.Partitions) - len(list); left > 0 {
		fmt.Fprintf(s.Err, "%d partitions have not failed over, and are left out\n", left)
	}
	return c.Print(s.Out, list, func() cmdenv.Table {
		t := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "SAFE-OFFSET", "SOURCE-END"}}
		for _, p := range list {
			t.Rows = append(t.Rows, []string{p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.SafeOffset), fmt.Sprint(p.SourceEnd)})
		}
		return t
	})
}

func safePositions(st status.Status) (list []position) {
	for _, p := range st.Partitions {
		if p.Promotion != nil {
			list = append(list, position{p.Topic, p.Partition, p.Promotion.LastMirroredOffset, p.Promotion.SrcEndLastSeen})
		}
	}
	return list
}

func (c *mirrorPositionsCmd) lower(s cmdenv.Streams, st status.Status) (err error) {
	var text []byte
	if c.Lower == "-" {
		text, err = io.ReadAll(s.In)
	} else {
		text, err = os.ReadFile(c.Lower)
	}
	if err != nil {
		return err
	}
	lowered, notes, err := lowerOffsets(text, st)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Lower, err)
	}
	for _, note := range notes {
		fmt.Fprintln(s.Err, cmdenv.Escape(note))
	}
	_, err = s.Out.Write(lowered)
	return err
}

// lowering lowers stored offsets, and notes what it has done.
type lowering struct {
	promotions map[types.TopicPartition]*status.Promotion
	notes      []string
}

// safe returns where a consumer continues that would read the offset next.
func (l *lowering) safe(tp types.TopicPartition, next types.Offset) (types.Offset, error) {
	switch promotion, mirrored := l.promotions[tp]; {
	case !mirrored:
		l.notes = append(l.notes, fmt.Sprintf("%s: unchanged, because it is not in this mirror", tp))
	case promotion == nil:
		return 0, fmt.Errorf("%s is still read-only; fail it over first", tp)
	case next > promotion.LastMirroredOffset:
		l.notes = append(l.notes, fmt.Sprintf("%s: lowered from %d to %d", tp, next, promotion.LastMirroredOffset))
		return promotion.LastMirroredOffset, nil
	}
	return next, nil
}

// lowerOffsets lowers the offsets in text, in whichever form it has them.
func lowerOffsets(text []byte, st status.Status) (lowered []byte, notes []string, err error) {
	l := lowering{promotions: map[types.TopicPartition]*status.Promotion{}}
	for _, p := range st.Partitions {
		l.promotions[types.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Promotion
	}
	if records := readMM2Offsets(text); len(records) > 0 {
		lowered, err = l.mm2Offsets(records)
	} else {
		lowered, err = l.checkpoint(text)
	}
	return lowered, l.notes, err
}

// checkpoint rewrites the lines of text that are offsets, and copies the others.
func (l *lowering) checkpoint(text []byte) ([]byte, error) {
	lines, found := bytes.Split(text, []byte("\n")), false
	for i, line := range lines {
		var stored offsets
		if json.Unmarshal(line, &stored) != nil || len(stored) == 0 {
			continue
		}
		for _, topic := range slices.Sorted(maps.Keys(stored)) {
			for _, n := range slices.Sorted(maps.Keys(stored[topic])) {
				safe, err := l.safe(types.TopicPartition{Topic: topic, Partition: n}, stored[topic][n])
				if err != nil {
					return nil, err
				}
				stored[topic][n] = safe
			}
		}
		lines[i], _ = json.Marshal(stored) // maps of numbers
		found = true
	}
	if !found {
		return nil, errors.New(`no line has offsets in the form {"TOPIC":{"PARTITION":OFFSET}}, ` +
			"or is one of MirrorMaker 2's offset records with its key")
	}
	return bytes.Join(lines, []byte("\n")), nil
}
