package mirrorcmd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// offsetsPerRequest keeps a request within the size that a node accepts.
const offsetsPerRequest = 500

type mirrorTranslateCmd struct {
	named
	Offsets []string `arg:"" help:"Positions from before the return or restore, as TOPIC:PARTITION:OFFSET. A position is the next offset to read."`
}

var storedOffsetForm = regexp.MustCompile(`^([^:]+):(\d{1,9}):(\d{1,18})$`)

func (c *mirrorTranslateCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	var offsets []status.StoredOffset
	for _, text := range c.Offsets {
		m := storedOffsetForm.FindStringSubmatch(text)
		if m == nil {
			return fmt.Errorf("%w: %q is not TOPIC:PARTITION:OFFSET, such as orders:0:1200", cmdenv.ErrUsage, text)
		}
		partition, _ := strconv.ParseInt(m[2], 10, 32) // the form bounds both
		offset, _ := strconv.ParseInt(m[3], 10, 64)
		offsets = append(offsets, status.StoredOffset{Topic: m[1], Partition: int32(partition), Offset: types.Offset(offset)})
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	var all status.Translation
	for some := range slices.Chunk(offsets, offsetsPerRequest) {
		t, err := cl.TranslateOffsets(ctx, c.Name, status.TranslateRequest{Offsets: some})
		if err != nil {
			return err
		}
		all.Offsets = append(all.Offsets, t.Offsets...)
	}
	return c.Print(s.Out, all, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "OFFSET", "AT-KAFKA", "PLAN", "STARTED"}}
		for _, o := range all.Offsets {
			out.Rows = append(out.Rows, []string{
				o.Topic, fmt.Sprint(o.Partition), fmt.Sprint(o.Offset), fmt.Sprint(o.KafkaOffset), o.Plan, status.TimeText(o.At),
			})
		}
		return out
	})
}

func modeText(mode string, renumbered bool) string {
	if renumbered {
		return mode + "+renumber"
	}
	return mode
}

// renumberWarning is what a confirmation adds for a plan's renumbered topics.
func renumberWarning[T any](topics []T, describe func(T) (name string, renumbered bool)) string {
	var names []string
	for _, t := range topics {
		if name, renumbered := describe(t); renumbered {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " The records of " + phrase.Names(names) + " get new offsets."
}
