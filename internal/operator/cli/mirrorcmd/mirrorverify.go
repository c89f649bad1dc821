package mirrorcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorVerifyCmd struct {
	named
	Last   bool   `help:"Show the latest manual or background verification instead of running one."`
	Report string `help:"Write the report to FILE as JSON and to FILE.txt as text." placeholder:"FILE"`
}

func (c *mirrorVerifyCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if c.Last {
		r, err := cl.LastVerify(ctx, c.Name)
		if err != nil {
			return err
		}
		return c.show(s, r.Result, &r)
	}
	p := cmdenv.NewProgress(s, "verify")
	v, err := cl.Verify(ctx, c.Name, func(v status.Verify) { p.At(v.Bytes, v.TotalBytes) })
	p.End()
	if failed, ok := errors.AsType[*console.ResponseError](err); ok && failed.Status == http.StatusInternalServerError {
		return fmt.Errorf("%w: nothing was compared: %w", cmdenv.ErrUnmet, err)
	}
	if err != nil {
		return err
	}
	if v.NotHere > 0 && v.Error == "" {
		if err := c.verifyElsewhere(ctx, s, &v); err != nil {
			return err
		}
	}
	var r *status.VerifyReport
	if c.Report != "" && v.Error == "" {
		last, err := cl.LastVerify(ctx, c.Name)
		if err != nil {
			return err
		}
		last.Result = v
		r = &last
	}
	if err := c.show(s, v, r); err != nil {
		return err
	}
	// A paused or failed-over mirror syncs nothing: the comparison is all the evidence there is.
	if n, blocked := v.Verdict.Blocker(); blocked {
		if st, err := cl.Status(ctx, c.Name); err != nil || st.State != "PAUSED" && !failedOver(st) {
			return fmt.Errorf("%w: the records are equal, but the verdict is %s: %s: %s", cmdenv.ErrUnmet, v.Verdict.State, n.Area, n.Detail)
		}
	}
	return nil
}

func failedOver(st status.Status) bool {
	return !slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool { return p.Promotion == nil })
}

// verifyElsewhere has other nodes compare their replicas until every partition is covered.
func (c *mirrorVerifyCmd) verifyElsewhere(ctx context.Context, s cmdenv.Streams, v *status.Verify) error {
	covered, first := map[types.TopicPartition]bool{}, true
	for _, p := range v.Partitions {
		covered[types.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = true
	}
	return c.EachNode(ctx, s, func(_ types.BrokerID, cl *console.Client) error {
		if first || v.NotHere <= 0 {
			first = false
			return nil
		}
		other, err := cl.Verify(ctx, c.Name, func(status.Verify) {})
		if err != nil {
			return err
		}
		v.Equal, v.Error, v.Bytes = v.Equal && other.Equal, cmp.Or(v.Error, other.Error), v.Bytes+other.Bytes
		for _, p := range other.Partitions {
			tp := types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
			if !covered[tp] {
				v.NotHere--
			}
			if !covered[tp] || p.Difference != "" || p.Error != "" {
				covered[tp], v.Partitions = true, append(v.Partitions, p)
			}
		}
		return nil
	})
}

// show prints a comparison, writes its report if that is asked for, and says what it found.
func (c *mirrorVerifyCmd) show(s cmdenv.Streams, v status.Verify, r *status.VerifyReport) error {
	var value any = v
	if c.Last {
		value = r
	}
	if c.Last && (c.Output == "table" || c.Output == "wide") {
		fmt.Fprint(s.Out, r.Text())
	} else if err := c.Print(s.Out, value, func() cmdenv.Table { return verifyTable(v) }); err != nil {
		return err
	}
	if c.Report != "" && r != nil {
		if err := writeReport(c.Report, r); err != nil {
			return err
		}
		fmt.Fprintf(s.Err, "report written to %s and %s.txt\n", c.Report, c.Report)
	}
	if v.NotHere > 0 {
		fmt.Fprintf(s.Err, "%d partitions of the mirror have no replica on this node: verify on the nodes that have one (--api)\n", v.NotHere)
	}
	if len(v.Kept) > 0 {
		fmt.Fprintf(s.Err, "kept copies were not compared, because the source has deleted their topics: %s\n", phrase.Names(v.Kept))
	}
	printVerdict(s.Err, c.Target, v.Verdict, nil)
	skipped := slices.IndexFunc(v.Partitions, func(p status.VerifyPartition) bool { return p.Error != "" })
	switch {
	case v.Error != "":
		return fmt.Errorf("%w: verify could not finish: %s", cmdenv.ErrUnmet, v.Error)
	case skipped >= 0 && !slices.ContainsFunc(v.Partitions, func(p status.VerifyPartition) bool { return p.Difference != "" }):
		p := v.Partitions[skipped]
		return fmt.Errorf("%w: not everything was compared: %s-%d: %s", cmdenv.ErrUnmet, p.Topic, p.Partition, p.Error)
	case !v.Equal:
		return fmt.Errorf("%w: the two sides differ", cmdenv.ErrUnmet)
	case len(v.Partitions) == 0 && v.NotHere > 0:
		return fmt.Errorf("%w: nothing was compared on this node", cmdenv.ErrUnmet)
	case v.NotHere > 0:
		return fmt.Errorf("%w: %d partitions were not compared", cmdenv.ErrUnmet, v.NotHere)
	case len(v.Partitions)+len(v.Kept) == 0:
		return fmt.Errorf("%w: nothing was compared: the mirror has no partition yet; tidemark mirror status %s says why", cmdenv.ErrUnmet, c.Name)
	}
	return nil
}

func writeReport(file string, r *status.VerifyReport) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, append(data, '\n'), 0o644); err != nil {
		return err
	}
	return os.WriteFile(file+".txt", []byte(r.Text()), 0o644)
}

func verifyTable(v status.Verify) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "FROM", "VERIFIED-TO", "BATCHES", "BYTES", "DIFFERENCE", "ERROR", "SHA-256"}, WideFrom: 7}
	for _, p := range v.Partitions {
		diff := p.Difference
		if diff == "" && p.Error != "" {
			diff = "not compared: " + p.Error
		}
		if diff == "" && p.From == p.VerifiedTo {
			diff = "none (no records to compare)"
		}
		if diff == "" {
			diff = "none" + p.RecordEqualText()
		}
		out.Rows = append(out.Rows, []string{p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.From), fmt.Sprint(p.VerifiedTo), fmt.Sprint(p.Batches), cmdenv.BytesText(p.Bytes), diff, cmdenv.OrDash(p.Error), cmdenv.OrDash(p.SHA256)})
	}
	return out
}
