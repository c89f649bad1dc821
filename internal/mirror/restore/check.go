package restore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

// Notes returns the history's item of `mirror check`.
func (s *Service) Notes(ctx context.Context, mirror string) []verdict.Note {
	if s.d.ForkPast == nil { // the simulator
		return nil
	}
	all, err := s.survey(ctx, mirror)
	if err != nil {
		return nil
	}
	h := all.History
	notes := append([]verdict.Note{noteOf(h)}, s.ArchiveNotes(ctx)...)
	e, exists := s.d.Node.Image().Mirror(mirror)
	why := s.d.Points.Stall(mirror)
	if why == "" || !exists || e.Record.Want != meta.WantRunning {
		return notes
	}
	stall := verdict.Note{Level: verdict.Warn, Fix: "tidemark mirror status " + mirror,
		Detail: why + "; a restore would leave out the transactions since then, or not keep them whole"}
	if h.WantedMs > 0 {
		stall.Area = verdict.History
		notes = append(notes, stall)
	}
	if s.d.Archive != nil {
		stall.Area = verdict.Archive
		notes = append(notes, stall)
	}
	return notes
}

// noteOf names the gaps without a warning, because nothing can be done about them afterwards.
func noteOf(h status.History) verdict.Note {
	note := verdict.Note{Area: verdict.History, Level: verdict.Pass}
	shortened := map[string][]string{}
	for _, t := range h.Topics {
		shortened[t.Limit] = append(shortened[t.Limit], t.Topic)
	}
	switch reach := (time.Duration(max(h.Now-h.From, 0)) * time.Millisecond).Round(time.Second); {
	case h.From == 0:
		note.Detail = strings.TrimSuffix(strings.Join(append(h.Incomplete, "Nothing can be restored"), " "), ".")
		if h.WantedMs > 0 && len(h.Incomplete) > 0 {
			note.Level = verdict.Warn
		}
	case len(shortened[history.LimitSpace]) > 0:
		note.Level, note.Fix = verdict.Warn, "add disk space or inodes, raise mirror.history.max.bytes, or shorten mirror.history.ms"
		note.Detail = fmt.Sprintf("for lack of space the history reaches back only %s for %s", reach, phrase.Names(shortened[history.LimitSpace]))
	case len(shortened[history.LimitError]) > 0:
		note.Level, note.Fix = verdict.Warn, "see the nodes' logs; the log directories must support hard links"
		note.Detail = fmt.Sprintf("removed segments could not be kept, so the history reaches back only %s for %s", reach, phrase.Names(shortened[history.LimitError]))
	default:
		note.Detail = fmt.Sprintf("the history reaches back %s of the configured %s", reach, time.Duration(h.WantedMs)*time.Millisecond)
		if len(h.Incomplete) > 0 {
			note.Level, note.Detail = verdict.Warn, note.Detail+". "+strings.TrimSuffix(h.Incomplete[0], ".")
		}
	}
	if n := len(h.Gaps); n > 0 {
		note.Detail += fmt.Sprintf(". It has %s, the latest %s", phrase.Count(n, "gap"), GapText(h.Gaps[n-1]))
	}
	return note
}
