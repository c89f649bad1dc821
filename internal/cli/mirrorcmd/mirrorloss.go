package mirrorcmd

import (
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror"
	"tidemark/internal/cli/cmdenv"
)

// lossLinesMax bounds what is said of single partitions before and after a failover.
const lossLinesMax = 20

// tellLoss says, before a failover, what it would lack: the sum, and the
// partitions that are behind or of which nothing is known.
func tellLoss(s cmdenv.Streams, st mirror.Status, topics []string) {
	var said int
	var left int
	for _, p := range st.Partitions {
		line := lossText(p)
		if line == "" || (len(topics) > 0 && !slices.Contains(topics, p.Topic)) {
			continue
		}
		if said++; said > lossLinesMax {
			left++
			continue
		}
		fmt.Fprintln(s.Err, "  "+line)
	}
	if left > 0 {
		fmt.Fprintf(s.Err, "  … and %d more partitions: -o wide shows all\n", left)
	}
	if st.Loss != nil {
		fmt.Fprintln(s.Err, st.Loss.Statement)
	}
}

// lossText is what a failover of one partition would lack; empty if nothing that is known of.
func lossText(p mirror.PartitionStatus) string {
	name := fmt.Sprintf("%s-%d", p.Topic, p.Partition)
	switch l := p.Loss; {
	case l == nil || p.Promotion != nil || p.Kept:
		return ""
	case l.MadeAgain:
		return name + ": the source recreated the topic: writes to the new topic are not here"
	case !l.Known:
		return name + ": the loss is not known: the partition is unavailable here, or has not fetched from the source"
	case l.BelowStart > 0:
		return fmt.Sprintf("%s: at most %d records are missing, %d of them below the log start", name, l.Records, l.BelowStart)
	case l.Records > 0:
		return fmt.Sprintf("%s: here up to offset %d, the source up to %d (epoch %d) when last seen at %s: at most %d records, %d ms",
			name, p.End-1, l.SrcEnd-1, l.SrcEpoch, cmdenv.MillisText(int64(l.SeenAt)), l.Records, l.Ms)
	}
	return ""
}

// lossColumns are a partition's loss in a table: records, ms, when the source was seen.
func lossColumns(p mirror.PartitionStatus) []string {
	if p.Loss != nil && p.Loss.SourceDeleted {
		return []string{"-", "-", "-"}
	}
	if p.Loss == nil || !p.Loss.Known {
		return []string{"?", "?", "-"}
	}
	return []string{fmt.Sprint(p.Loss.Records), fmt.Sprint(p.Loss.Ms), cmdenv.MillisText(int64(p.Loss.SeenAt))}
}

// lossTable is what a failover would lack, for --dry-run.
func lossTable(st mirror.Status, topics []string) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "STATE", "END", "SRC-END", "SRC-EPOCH", "AT-MOST-RECORDS", "AT-MOST-MS", "SEEN-AT", "REASON"}}
	for _, p := range st.Partitions {
		if len(topics) > 0 && !slices.Contains(topics, p.Topic) {
			continue
		}
		row := []string{p.Topic, fmt.Sprint(p.Partition), p.ShownState(), fmt.Sprint(p.End), fmt.Sprint(p.SrcEnd), fmt.Sprint(p.SrcEpoch)}
		out.Rows = append(out.Rows, append(append(row, lossColumns(p)...), cmdenv.OrDash(p.Reason)))
	}
	return out
}
