package history

import (
	"maps"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/telemetry"
)

// Report is one node's history of a mirror.
type Report struct {
	// From is the earliest time of which the node has groups and ACLs, or 0.
	From     types.Millis `json:"from"`
	Replicas []Reach      `json:"replicas"`
	Notices  []Notice     `json:"notices"`
	Gaps     []Gap        `json:"gaps,omitempty"`
	// Now is the node's clock. Recorded is later if the clock has been set back.
	Now      types.Millis `json:"now,omitempty"`
	Recorded types.Millis `json:"recorded,omitempty"`
	// Failing is set while the journal cannot be written.
	Failing bool `json:"failing,omitempty"`
}

// Reach is how far back one replica's history goes.
type Reach struct {
	types.TopicPartition
	From  types.Millis `json:"from"`
	Limit string       `json:"limit,omitempty"`
	Bytes int64        `json:"bytes,omitempty"`
	// Present is zero if the replica has left the node.
	Present meta.PurgePoint `json:"present,omitzero"`
}

// Report describes the history of a mirror as of the last Record.
func (s *Store) Report(mirror string) Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Report{Now: s.o.Now(), Recorded: types.Millis(s.recorded.Load()), Failing: s.failingSince > 0}
	now, start := max(out.Now, out.Recorded), s.journal.start()
	if start == 0 || !s.isOn(mirror) {
		return out
	}
	out.From, out.Gaps = max(start, s.cutoff(now, s.longestWindow(mirror))), s.gaps(mirror)
	for _, r := range s.allReplicas() {
		if r.info.Mirror != mirror || r.info.Since == 0 {
			continue
		}
		reach := Reach{TopicPartition: types.TopicPartition{Topic: r.info.Topic, Partition: r.id.Number}, From: max(start, r.info.Since), Limit: r.info.Limit}
		if wanted := s.cutoff(now, s.window(mirror, r.info.Topic)); wanted >= reach.From {
			reach.From, reach.Limit = wanted, ""
		}
		if r.info.Gone == 0 {
			reach.Present = meta.PurgePoint{Start: r.recorded.Start, Cleaned: r.recorded.Cleaned}
		}
		if r.info.Purging {
			reach.From, reach.Limit = now, LimitPurge
		}
		for _, removal := range s.removals.of(r.id) {
			reach.Bytes += removal.bytes
		}
		out.Replicas = append(out.Replicas, reach)
	}
	for _, n := range s.notices {
		if n.Mirror == mirror {
			out.Notices = append(out.Notices, *n)
			out.Notices[len(out.Notices)-1].Sizes = maps.Clone(n.Sizes)
		}
	}
	return out
}

// Stats returns the metrics of each mirror whose history is on.
func (s *Store) Stats() (stats []telemetry.HistoryStat) {
	for mirror := range *s.windows.Load() {
		report, now := s.Report(mirror), s.o.Now()
		stat, from := telemetry.HistoryStat{Mirror: mirror, LastChange: map[string]types.Millis{}}, report.From
		for _, r := range report.Replicas {
			stat.Bytes += r.Bytes
			if r.Limit == LimitSpace || r.Limit == LimitError {
				stat.Limited, from = true, max(from, r.From)
			}
		}
		if from > 0 && !report.Failing {
			stat.ReachMs = max(0, now-from)
		}
		for _, n := range report.Notices {
			stat.LastChange[n.Kind] = max(stat.LastChange[n.Kind], n.At)
		}
		stats = append(stats, stat)
	}
	return stats
}
