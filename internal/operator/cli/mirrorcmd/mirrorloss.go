package mirrorcmd

import (
	"fmt"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// lossColumns are a partition's loss in a table: records, ms, when the source was seen.
func lossColumns(p status.PartitionStatus) []string {
	if p.Loss != nil && p.Loss.SourceDeleted {
		return []string{"-", "-", "-"}
	}
	records := countText(p.Missing(), p.Stale)
	if p.Loss == nil || !p.Loss.Known {
		return []string{records, "?", "-"}
	}
	age := "?"
	if p.Loss.Ms != status.UnknownMs {
		age = fmt.Sprint(p.Loss.Ms)
	}
	return []string{records, age, cmdenv.MillisText(int64(p.Loss.SeenAt))}
}

// lossTable shows what a failover of the topics, or of all, would lose.
func lossTable(st status.Status, topics []string, output string) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITION", "END-HERE", "SOURCE-END", "MAX-LOST-RECORDS", "MAX-LOST-MS", "SOURCE-LAST-SEEN", "STATE", "REASON", "SOURCE-EPOCH"},
		WideFrom: 7, Limit: previewRows}
	for _, p := range worstFirst(st, topics, previewRows) {
		row := append([]string{p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.End), fmt.Sprint(p.SrcEnd)}, lossColumns(p)...)
		out.Rows = append(out.Rows, append(row, p.ShownState(), cmdenv.OrDash(reasonText(st, p, output)), fmt.Sprint(p.SrcEpoch)))
	}
	return out
}
