package restore

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
)

var opArchiveStatus = newOperation[struct{}, archiveStatus]("archive-status", peer.StatusTimeout)

// archiveStatus has no URL if the node has no archive.
type archiveStatus struct {
	URL      string `json:"url,omitempty"`
	ReadOnly bool   `json:"readOnly,omitempty"`
	archive.Status
}

func (s *Service) archiveStatusHere(context.Context, string, struct{}) (archiveStatus, error) {
	if s.d.Archive == nil {
		return archiveStatus{}, nil
	}
	return archiveStatus{URL: s.d.Archive.URL, ReadOnly: s.d.Config.Archive.ReadOnly, Status: s.d.Archive.Uploader.Status()}, nil
}

// ArchiveNotes returns the archive's item of `mirror check` and of the console, if this node has an archive.
func (s *Service) ArchiveNotes(ctx context.Context) []verdict.Note {
	if s.d.Archive == nil {
		return nil
	}
	nodes, missing := opArchiveStatus.Ask(ctx, s.d.Peers, liveBrokers(s.d.Node.Image()), "", struct{}{})
	return []verdict.Note{archiveNote(nodes, missing, s.d.Archive.URL, s.d.Node.Now(), catalog.Tolerance(s.d.Config.Archive.IntervalMs))}
}

func archiveNote(nodes []response[archiveStatus], missing error, url string, now, tolerance types.Millis) verdict.Note {
	note := verdict.Note{Area: verdict.Archive, Level: verdict.Pass}
	var problems []string
	warn := func(fix, format string, args ...any) {
		note.Level, note.Fix = verdict.Warn, cmp.Or(note.Fix, fix)
		problems = append(problems, fmt.Sprintf(format, args...))
	}
	if missing != nil {
		warn("see the nodes' logs", "Some nodes did not report: %s", strings.ReplaceAll(missing.Error(), "\n", "; "))
	}
	var newest archive.Status
	var incomplete string
	reached, complete := now, types.Millis(0)
	for _, n := range nodes {
		at := n.Body
		if cmp.Or(cmp.Compare(at.From, newest.From), cmp.Compare(len(at.Gaps), len(newest.Gaps))) > 0 { // it has listed the archive later
			newest = at.Status
		}
		reached, complete = min(reached, at.Reached), max(complete, at.Complete)
		switch {
		case at.URL != url:
			warn("set the same archive.url on every node", "Broker %d has another archive.url, or none", n.Node)
		case at.ReadOnly:
			warn("unless this is a rehearsal, remove archive.read.only and restart", "Broker %d uploads nothing", n.Node)
		case at.Error != "":
			warn("check archive.url, the node's credentials and the bucket's policy", "Broker %d: %s", n.Node, at.Error)
		case at.Pending > 0:
			warn("wait for the upload", "Broker %d is still uploading %s", n.Node, phrase.Count(at.Pending, "whole partition"))
		case now-cmp.Or(at.Reached, at.Started) > tolerance:
			warn("check the bandwidth to the bucket, and that all partitions are online", "Broker %d is behind", n.Node)
		}
		if len(at.Shortfalls) > 0 {
			incomplete = fmt.Sprintf("As broker %d reads it, %s", n.Node, at.Shortfalls[0])
		}
		if at.Skipped > 0 {
			problems = append(problems, fmt.Sprintf("On broker %d, up to %s left the log before the upload", n.Node,
				phrase.Count(at.Skipped, "record")))
		}
	}
	if incomplete != "" && complete > 0 {
		incomplete += ". It was last seen complete at " + status.TimeText(complete)
	}
	if incomplete != "" {
		warn("run `tidemark archive verify`, and check that all nodes write to the same storage", "%s", incomplete)
	}
	note.Detail = "the archive has no restore point yet"
	if reached > 0 && newest.From > 0 {
		age := (time.Duration(now-reached) * time.Millisecond).Round(time.Second)
		note.Detail = fmt.Sprintf("the archive reaches from %s to %s (%s ago)", status.TimeText(newest.From),
			status.TimeText(max(newest.From, reached)), age)
		if reached < newest.From {
			problems = append(problems, "Not every node has finished its first upload")
		}
	} else {
		note.Level, note.Fix = verdict.Warn, cmp.Or(note.Fix, "wait for the first upload")
	}
	if n := len(newest.Gaps); n > 0 {
		problems = append(problems, fmt.Sprintf("It has %s, the latest from %s to %s", phrase.Count(n, "gap"), status.TimeText(newest.Gaps[n-1].From), status.TimeText(newest.Gaps[n-1].To)))
	}
	note.Detail = strings.Join(append([]string{note.Detail}, problems...), ". ")
	return note
}
