package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
)

var opReport = newOperation[struct{}, history.Report]("history-report", 3*peer.StatusTimeout)

func (s *Service) reportHere(_ context.Context, mirror string, _ struct{}) (history.Report, error) {
	s.d.History.Record()
	return s.d.History.Report(mirror), nil
}

// survey is the history of all nodes together.
type survey struct {
	status.History
	// earliest is how far back any node has groups and ACLs.
	earliest types.Millis
	// latest is To, or later if a clock has been set back.
	latest  types.Millis
	reports []response[history.Report]
}

// History reports what a mirror can restore. It lists the nodes that do not respond, instead of failing.
func (s *Service) History(ctx context.Context, mirror string) (status.History, error) {
	all, err := s.survey(ctx, mirror)
	if err == nil {
		s.addSetAside(ctx, &all.History)
	}
	if e, exists := s.d.Node.Image().Mirror(mirror); exists {
		markRestored(all.Changes, e.Record.SourceRestore)
	}
	return all.History, err
}

func (s *Service) survey(ctx context.Context, mirror string) (survey, error) {
	rec, err := s.mirror(mirror)
	if err != nil {
		return survey{}, err
	}
	image, window := s.d.Node.Image(), mirrorconfig.HistoryWindow(s.d.Config.Mirror, rec)
	all := survey{History: status.History{
		Mirror: mirror, Now: s.d.Node.Now(), WantedMs: window.Default, PrecisionMs: s.d.Config.Mirror.HistoryIntervalMs,
		Topics: []status.HistoryTopic{}, Gaps: []status.HistoryGap{}, Changes: []status.DestructiveChange{}, Restores: restoresOf(image, mirror), Incomplete: []string{},
	}}
	all.Secured = mirrorconfig.IsSecured(rec)
	switch {
	case window.Longest() == 0:
		all.Incomplete = append(all.Incomplete, "The history is off: mirror.history.ms is 0.")
		return all, nil
	}
	reports, missing := opReport.askAll(ctx, s, mirror, struct{}{})
	if missing != nil {
		all.Incomplete = append(all.Incomplete, leftOut(missing))
	}
	all.Now, all.reports = s.d.Node.Now(), reports
	all.addReports()
	for _, t := range topicsOf(reports) {
		if t.WantedMs = window.Of(t.Topic); rec.Purges[t.Topic].At > t.From {
			t.From, t.Limit = rec.Purges[t.Topic].At, history.LimitPurge
		}
		if all.Topics, all.Bytes = append(all.Topics, t), all.Bytes+t.Bytes; t.Limit == history.LimitSpace || t.Limit == history.LimitError {
			all.From = min(max(all.From, t.From), all.To)
		}
	}
	return all, nil
}

// clockLimit is how far a node's clock may be behind its own history before that is reported.
const clockLimit types.Millis = 10_000

// addReports combines what the nodes have of the whole mirror.
func (all *survey) addReports() {
	var notices []history.Notice
	var bodies []history.Report
	for _, r := range all.reports {
		notices, bodies = append(notices, r.Body.Notices...), append(bodies, r.Body)
		if r.Body.From > 0 && (all.earliest == 0 || r.Body.From < all.earliest) {
			all.earliest, all.To = r.Body.From, max(all.Now, r.Body.From)
		}
		if r.Body.Failing {
			all.Incomplete = append(all.Incomplete, fmt.Sprintf("Broker %d cannot write its history; see its log.", r.Node))
		}
		if r.Body.Recorded > r.Body.Now+clockLimit {
			all.Incomplete = append(all.Incomplete, fmt.Sprintf("The clock of broker %d has been set back. It records no usable history until its clock shows %s.", r.Node, status.TimeText(r.Body.Recorded)))
		}
		if r.Body.Recorded > r.Body.Now+1000 {
			all.latest = max(all.latest, r.Body.Recorded)
		}
	}
	all.From, all.latest, all.Changes = all.earliest, max(all.latest, all.To), changesOf(notices)
	all.Gaps = append(all.Gaps, gapsOf(bodies)...)
}

func leftOut(missing error) string {
	return fmt.Sprintf("The history of some nodes is left out: %s.", strings.ReplaceAll(missing.Error(), "\n", "; "))
}

// topicsOf combines the replicas: a partition reaches as far as its best replica, and a topic as its worst partition.
func topicsOf(reports []response[history.Report]) []status.HistoryTopic {
	best, topics := map[types.TopicPartition]history.Reach{}, map[string]status.HistoryTopic{}
	for _, report := range reports {
		for _, r := range report.Body.Replicas {
			if other, ok := best[r.TopicPartition]; !ok || r.From < other.From {
				best[r.TopicPartition] = r
			}
			topics[r.Topic] = status.HistoryTopic{Topic: r.Topic, Bytes: topics[r.Topic].Bytes + r.Bytes}
		}
	}
	for _, r := range best {
		// A partition that was added later does not shorten the history.
		if t := topics[r.Topic]; r.From > t.From && (r.Limit != "" || r.Partition == 0) {
			t.From, t.Limit = r.From, r.Limit
			topics[r.Topic] = t
		}
	}
	return slices.SortedFunc(maps.Values(topics), func(a, b status.HistoryTopic) int { return strings.Compare(a.Topic, b.Topic) })
}

func command(n history.Notice) string {
	text := fmt.Sprintf("tidemark mirror restore %s --at %s ", source.ShellWord(n.Mirror), status.TimeText(n.Before))
	switch n.Kind {
	case history.ACLsRemoved:
		return text + "--acls --to-source"
	case history.OffsetsReset:
		return text + flag("group", n.Group) + " --to-source"
	}
	return text + flag("topic", n.Topic) + " --prefix old."
}

func flag(name, value string) string {
	if strings.HasPrefix(value, "-") {
		return "--" + name + "=" + source.ShellWord(value)
	}
	return "--" + name + " " + source.ShellWord(value)
}

// Announce records the event of a destructive change. It names no time to restore, because
// another node may have seen the change earlier.
func (s *Service) Announce(n history.Notice) {
	subject := "at the source"
	if name := n.Topic + n.Group; name != "" {
		subject = "to " + phrase.Names([]string{name}) + " at the source"
	}
	s.d.Emit(status.Event{
		At: n.At, Mirror: n.Mirror, Kind: "DESTRUCTIVE_CHANGE", Topic: n.Topic, Group: n.Group, From: types.NoOffset, To: types.NoOffset,
		Message: fmt.Sprintf("destructive change %s: %s; if it was a mistake, `tidemark mirror history %s` shows how to undo it", subject, n.Detail, source.ShellWord(n.Mirror)),
	})
}
