package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/setaside"
)

func restoresOf(image *meta.Image, mirror string) []status.RestoredCopy {
	list := []status.RestoredCopy{}
	for e := range image.Drills() {
		if r := e.Record; r.IsRestore() && r.Mirror == mirror {
			c := status.RestoredCopy{ID: r.Name, Prefix: r.Prefix, At: r.RestoredTo, State: r.State, Topics: []string{}}
			for t := range image.DrillTopics(r.Mark()) {
				c.Topics = append(c.Topics, t.Record.Name)
			}
			slices.Sort(c.Topics)
			list = append(list, c)
		}
	}
	return list
}

// dropUnfinished frees the names that an interrupted restore still holds. The caller holds restoring.
func (s *Service) dropUnfinished(ctx context.Context, prefix string) {
	image := s.d.Node.Image()
	for e := range image.Drills() {
		r := e.Record
		unfinished := r.State == meta.DrillDropping || r.State == meta.DrillMaking && (control.IsAbandoned(image, r) || r.Broker == s.d.Node.Me().ID)
		if r.IsRestore() && r.Prefix == prefix && unfinished {
			_, _ = s.d.Forks.DeleteDrill(ctx, r.Name, false) // the plan reports a name that stays taken
		}
	}
}

// Discard deletes the topics that were restored under a prefix, with their groups' offsets.
func (s *Service) Discard(ctx context.Context, mirror, prefix string, dryRun bool) ([]string, error) {
	var topics []string
	found := false
	for _, c := range restoresOf(s.d.Node.Image(), mirror) {
		if c.Prefix != prefix {
			continue
		}
		if _, err := s.d.Forks.DeleteDrill(ctx, c.ID, dryRun); err != nil && !errors.Is(err, status.ErrUnknownDrill) {
			return nil, err
		}
		topics, found = append(topics, c.Topics...), true
	}
	if !found {
		return nil, fmt.Errorf("mirror %s has no restore with the prefix %q: %w", mirror, prefix, ErrNoRestore)
	}
	verb := "Deleted"
	if dryRun {
		verb = "This deletes"
	}
	return []string{fmt.Sprintf("%s %s and everything written there since: %s.", verb, phrase.Count(len(topics), "restored topic"), phrase.Names(topics))}, nil
}

// ErrNoRestore is matched by the error of a Discard that finds nothing.
var ErrNoRestore = fmt.Errorf("%w", status.ErrState)

var opPurge = newOperation[purgeRequest, purged]("history-purge", peer.OperationTimeout)

// purged lists the partitions whose first segment still holds deleted records.
type purged struct {
	Partly []int32 `json:"partly,omitempty"`
}

type purgeRequest struct {
	Topic string       `json:"topic"`
	At    types.Millis `json:"at"`
}

// purgeWait is how long a node waits for its metadata and its replicas to catch up with a purge.
const purgeWait = peer.OperationTimeout / 2

// purgeHere returns once the erased records have left this node's disks.
func (s *Service) purgeHere(ctx context.Context, mirror string, r purgeRequest) (purged, error) {
	if err := s.d.SetAside.RemoveHere(mirror, keptcopies.Purged(r.Topic, r.At)); err != nil {
		return purged{}, err
	}
	waiting, cancel := clock.WithTimeout(ctx, purgeWait)
	defer cancel()
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		partly, err := s.d.History.FinishPurge(ctx, mirror, r.Topic, r.At)
		if !errors.Is(err, history.ErrPurgePending) || !host.Sleep(waiting, pause) {
			return purged{partly}, err
		}
	}
}

// purgeKeptMs is how long a purge stays in the metadata after all that it erases has expired anyway.
const purgeKeptMs types.Millis = 24 * 3600 * 1000

// Purge erases a topic's history on every node. A node that is down does so when it starts.
func (s *Service) Purge(ctx context.Context, mirror string, r status.PurgeRequest) ([]string, error) {
	all, err := s.survey(ctx, mirror)
	if err != nil {
		return nil, err
	}
	t, ok := all.topic(r.Topic)
	if rec, err := s.mirror(mirror); err == nil && rec.Purges[r.Topic].At > 0 {
		ok = true // a purge that did not finish can be repeated
	}
	deleted, _ := s.d.SetAside.List(ctx, mirror, setaside.Filter{Topics: []string{r.Topic}}) // the purge asks all nodes
	ok = ok || len(deleted) > 0
	if _, exists := s.d.Node.Image().TopicByName(r.Topic); all.To == 0 || !ok && (!exists && len(all.Incomplete) == 0 || control.ValidTopicName(r.Topic) != nil) {
		return nil, fmt.Errorf("%w: mirror %s has no history of topic %q", mirrorconfig.ErrSpec, mirror, r.Topic)
	}
	if _, first := host.PartitionByName(s.d.Node.Image(), types.TopicPartition{Topic: r.Topic}); sourceloss.IsOrphan(first) {
		return nil, fmt.Errorf("the standby keeps a whole copy of the deleted topic %s: %w; run `tidemark mirror drop-kept %s --topic %s` first", r.Topic, status.ErrState, source.ShellWord(mirror), r.Topic)
	}
	lines := []string{fmt.Sprintf("This erases the history of topic %s (%d bytes) on every node. It cannot be undone.", r.Topic, t.Bytes)}
	if !r.DryRun {
		partly, err := s.purge(ctx, mirror, r.Topic, all.purgePoints(r.Topic), len(all.Incomplete) == 0)
		if err != nil {
			return nil, err
		}
		lines = []string{fmt.Sprintf("Erased the history of topic %s (%d bytes) on every node.", r.Topic, t.Bytes)}
		if len(partly) > 0 {
			lines = append(lines, "Deleted records are still on disk in these partitions, because they share a segment with records that remain: "+phrase.Names(partly)+
				". Purge again after that segment has left the log.")
		}
	}
	if len(deleted) > 0 {
		lines = append(lines, "That includes what was set aside when the source deleted the topic.")
	}
	var copies []string
	for _, c := range all.Restores {
		if name := control.CopyName(c.Prefix, r.Topic); slices.Contains(c.Topics, name) {
			copies = append(copies, name)
		}
	}
	if len(copies) > 0 {
		lines = append(lines, "These restored copies keep their records until you delete them: "+phrase.Names(copies)+".")
	}
	if s.d.Archive != nil {
		lines = append(lines, "The archive keeps the records that it has, and they can be restored from it until `tidemark archive prune` has deleted them.")
	}
	return append(lines, "Drills and vault entries are not part of the history."), nil
}

// purgePoints returns how far the replicas of each partition have deleted and compacted.
func (all survey) purgePoints(topic string) (points []meta.PurgePoint) {
	for _, report := range all.reports {
		for _, r := range report.Body.Replicas {
			for r.Topic == topic && len(points) <= int(r.Partition) {
				points = append(points, meta.PurgePoint{})
			}
			if r.Topic == topic {
				p := &points[r.Partition]
				p.Start, p.Cleaned = max(p.Start, r.Present.Start), max(p.Cleaned, r.Present.Cleaned)
			}
		}
	}
	return points
}

// purge records a purge and waits for it. Old purges are forgotten only if allRespond, because a node that is down may have missed them.
func (s *Service) purge(ctx context.Context, mirror, topic string, points []meta.PurgePoint, allRespond bool) (partly []string, err error) {
	at := s.d.Node.Now()
	err = s.d.Update(ctx, mirror, func(rec *meta.MirrorRecord) error {
		window := mirrorconfig.HistoryWindow(s.d.Config.Mirror, rec)
		at = max(at, rec.Purges[topic].At+1)
		purges := map[string]meta.Purge{}
		maps.Copy(purges, rec.Purges)
		maps.DeleteFunc(purges, func(name string, then meta.Purge) bool { return allRespond && at-then.At-purgeKeptMs > window.Of(name) })
		purges[topic], rec.Purges = meta.Purge{At: at, Points: points}, purges
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.d.Emit(status.Event{At: at, Mirror: mirror, Kind: "HISTORY_PURGED", Topic: topic, From: types.NoOffset, To: types.NoOffset, Message: "the history of topic " + topic + " was purged"})
	nodes, missing := opPurge.askAll(ctx, s, mirror, purgeRequest{topic, at})
	if missing != nil {
		return nil, fmt.Errorf("the history of %s can no longer be restored, but is not erased on every node yet: %w; a node that is down erases it when it starts, and repeating the command confirms that (%w)", topic, status.ErrState, missing)
	}
	for _, n := range nodes {
		for _, partition := range n.Body.Partly {
			partly = append(partly, types.TopicPartition{Topic: topic, Partition: partition}.String())
		}
	}
	slices.Sort(partly)
	return slices.Compact(partly), nil
}
