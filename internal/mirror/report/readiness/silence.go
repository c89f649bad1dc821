package readiness

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/peer"
)

// SilentBrokers counts the registered brokers that have sent no evidence.
func SilentBrokers(image *meta.Image, nodes []*peer.NodeEvidence) int {
	silent := -len(nodes)
	for range image.Brokers() {
		silent++
	}
	return max(silent, 0)
}

// silenceNotes keeps the items that depend on every node from passing. A node that has crashed stays registered, and in its
// ISRs, until its session expires.
func silenceNotes(silent int, reported []verdict.Note) []verdict.Note {
	if silent == 0 {
		return nil
	}
	const fix = "tidemark cluster status"
	detail := phrase.Count(silent, "broker") + " here did not report"
	notes := []verdict.Note{{Area: verdict.Groups, Level: verdict.Fail, Kind: verdict.Unproven, Detail: detail, Fix: fix}}
	for _, area := range []verdict.Area{verdict.Replication, verdict.Disk, verdict.Quorum, verdict.Certificates} {
		isOptional := area == verdict.Quorum || area == verdict.Certificates
		if !isOptional || slices.ContainsFunc(reported, func(n verdict.Note) bool { return n.Area == area }) {
			notes = append(notes, verdict.Note{Area: area, Level: verdict.Warn, Detail: detail, Fix: fix})
		}
	}
	return notes
}
