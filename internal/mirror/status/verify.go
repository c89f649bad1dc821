package status

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"tidemark/internal/core/types"
)

// VerifyReport is what a comparison leaves for whoever audits: a file of its own, as JSON and as text.
type VerifyReport struct {
	// Format is the version of this form, 1.
	Format    int    `json:"format"`
	Software  string `json:"software"`
	ClusterID string `json:"clusterId"`
	// Node is the broker that compared.
	Node            types.BrokerID `json:"node"`
	SourceClusterID string         `json:"sourceClusterId"`
	Source          []string       `json:"source"` // addresses
	// Began and Ended are milliseconds since 1970, by the node's clock.
	Began types.Millis `json:"began"`
	Ended types.Millis `json:"ended"`
	// Background: made by itself (mirror.verify.interval.ms), not by a command.
	Background bool   `json:"background"`
	Result     Verify `json:"result"`
	// File is where the report was kept on the node; it isn't in the file.
	File string `json:"file,omitempty"`
}

// Summary counts the report's results.
func (r *VerifyReport) Summary() *VerifySummary {
	s := &VerifySummary{Ended: r.Ended, Equal: r.Result.Equal, Partitions: len(r.Result.Partitions), Bytes: r.Result.Bytes, File: r.File}
	for _, p := range r.Result.Partitions {
		if p.Difference != "" {
			s.Different++
		}
		if p.Error != "" {
			s.Unproved++
		}
	}
	return s
}

// Text is the report for people.
func (r *VerifyReport) Text() string {
	var b strings.Builder
	at := func(ms types.Millis) string { return time.UnixMilli(int64(ms)).UTC().Format(time.RFC3339Nano) }
	verdict := "EQUAL: every batch that was compared is the same on both sides."
	s := r.Summary()
	switch {
	case s.Different > 0:
		verdict = fmt.Sprintf("DIFFERENT: %d of %d partitions differ.", s.Different, s.Partitions)
	case s.Unproved > 0:
		verdict = fmt.Sprintf("INCOMPLETE: %d of %d partitions could not be compared to their end; no difference was found.", s.Unproved, s.Partitions)
	}
	fmt.Fprintf(&b, "Comparison of mirror %s with its source\n\n%s\n\n", r.Result.Mirror, verdict)
	tw := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, l := range [][2]string{
		{"cluster", r.ClusterID}, {"compared by", fmt.Sprintf("node %d, Tidemark %s", r.Node, cmp.Or(r.Software, "unknown"))},
		{"source cluster", r.SourceClusterID}, {"source addresses", strings.Join(r.Source, ", ")},
		{"began", at(r.Began)}, {"ended", at(r.Ended)}, {"bytes compared", fmt.Sprint(r.Result.Bytes)},
		{"partitions not on this node", fmt.Sprint(r.Result.NotHere)},
	} {
		fmt.Fprintf(tw, "%s:\t%s\n", l[0], l[1])
	}
	fmt.Fprint(tw, "\nTOPIC\tPARTITION\tFROM\tPROVED-TO\tBATCHES\tBYTES\tSHA-256\tFINDING\n")
	for _, p := range r.Result.Partitions {
		finding := "equal" + p.RecordEqualText()
		switch {
		case p.Difference != "":
			finding = "DIFFERENT: " + p.Difference
		case p.Error != "":
			finding = "NOT PROVED: " + p.Error
		}
		fmt.Fprintf(tw, "%s\t%d\t%d\t%d\t%d\t%d\t%s\t%s\n", p.Topic, p.Partition, p.From, p.VerifiedTo, p.Batches, p.Bytes, cmp.Or(p.SHA256, "-"), finding)
	}
	_ = tw.Flush() // into memory
	if kept := r.Result.Kept; len(kept) > 0 {
		fmt.Fprintf(&b, "\nNot compared, because the source has deleted them: %s\n", strings.Join(kept, ", "))
	}
	b.WriteString("\nEach partition is verified from FROM to PROVED-TO (exclusive): base offset, leader epoch, size, checksum and every byte of each batch;\n" +
		"compacted topics are compared record by record, ignoring records that only one side has.\n")
	return b.String()
}

// VerifySummary is the last comparison in a few numbers.
type VerifySummary struct {
	Ended      types.Millis `json:"ended"`
	Equal      bool         `json:"equal"`
	Partitions int          `json:"partitions"`
	Different  int          `json:"different"` // partitions with a difference
	Unproved   int          `json:"unproved"`  // partitions that could not be compared to their end
	Bytes      int64        `json:"bytes"`
	File       string       `json:"file,omitempty"`
}

// RecordEqualText is a suffix for reports that names the record-equal ranges; empty if there are none.
func (out *VerifyPartition) RecordEqualText() string {
	var ranges []string
	for _, r := range out.RecordEqual {
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.From, r.To-1))
	}
	if ranges == nil {
		return ""
	}
	return " (record-equal, converted from message format v0 or v1: " + strings.Join(ranges, ", ") + ")"
}
