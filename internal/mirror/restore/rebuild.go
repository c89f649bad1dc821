package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/archive"
)

// rebuildName stands for the mirror and the prefix in a rebuild's drill record. It is valid as neither.
const rebuildName = "(archive)"

// rebuiltMark begins the generation in a rebuilt partition's promotion record.
const rebuiltMark = "archive/"

// rebuild is one request. Its topics appear as a restore's do, and become ordinary topics once their groups are written.
type rebuild struct {
	*Service
	status.RebuildRequest
	point *archive.Point
	// index is nil if the point is that of an earlier request, which a dry run never takes.
	index *archive.Index
	// fresh are still to be created, unfinished have been created by an interrupted rebuild, and earlier are complete.
	fresh, unfinished, earlier []catalog.Topic
}

// Rebuild makes this cluster a copy of a lost one, from that one's archive. It returns while the nodes are
// still downloading, and is then repeated. Every step can be repeated after a crash.
func (s *Service) Rebuild(ctx context.Context, request status.RebuildRequest) (status.Rebuild, error) {
	if s.d.Archive == nil {
		return status.Rebuild{}, errNoArchive
	}
	if !s.restoring.TryLock() {
		return status.Rebuild{}, fmt.Errorf("this node is creating another restore: %w; try again when it is done", status.ErrState)
	}
	defer s.restoring.Unlock()
	if !request.DryRun {
		s.dropUnfinished(ctx, rebuildName)
	}
	r := &rebuild{Service: s, RebuildRequest: request}
	if err := r.findPoint(ctx); err != nil {
		return status.Rebuild{}, err
	}
	if err := r.sortTopics(); err != nil {
		return status.Rebuild{}, err
	}
	rewound, err := r.point.RewindBeforeLag(ctx, slices.Concat(r.unfinished, r.fresh))
	if err != nil {
		return status.Rebuild{}, fmt.Errorf("%w: %w", status.ErrState, err)
	}
	r.point = rewound
	all, leftOut, err := r.planOf(slices.Concat(r.unfinished, r.fresh))
	if err != nil {
		return status.Rebuild{}, err
	}
	if r.DryRun {
		s.rebuilding, s.rebuildingAll = r.point, r.NoConsistent
		return r.preview(ctx, all, leftOut)
	}
	fresh, _, err := r.planOf(r.fresh)
	if err != nil {
		return status.Rebuild{}, err
	}
	progress, err := s.download(ctx, fresh, r.AcceptHoles)
	s.rebuilding, s.rebuildingAll = r.point, r.NoConsistent
	if err == nil && progress.Done {
		s.addHoles(all, progress.Holes)
		s.rebuilding, err = nil, r.create(ctx, fresh, all)
	}
	if err != nil && len(all.Holes) > 0 { // a repeated command does not download the topics that exist
		err = fmt.Errorf("%w. %s", err, strings.TrimSuffix(strings.Join(all.HoleWarnings, " "), "."))
	}
	if err != nil {
		return status.Rebuild{}, err
	}
	return r.report(all, leftOut, progress), nil
}

func (r *rebuild) findPoint(ctx context.Context) error {
	at, fault := ParseTime(r.At, r.d.Node.Now())
	if r.At != "" && fault != "" {
		return fmt.Errorf("%w: the time %q %s", mirrorconfig.ErrSpec, r.At, fault)
	}
	known := r.rebuilding
	isRepeated := known != nil && known.Archive == r.Archive && known.Time == at && r.rebuildingAll == r.NoConsistent
	if isRepeated && !r.DryRun {
		r.point = known
		return nil
	}
	if r.Archive == "" {
		r.Archive = rebuiltFrom(r.d.Node.Image())
	}
	ix, err := archive.Choose(ctx, r.d.Archive.Bucket, r.Archive, r.d.Archive.ID)
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrState, err)
	}
	r.index = ix
	if times := ix.Listing.Times(); r.At == "" && len(times) > 0 {
		at = times[len(times)-1]
	}
	r.point, err = r.pointAt(ctx, ix, at, r.NoConsistent)
	if err == nil && len(r.point.Topics) == 0 {
		return fmt.Errorf("the cluster had no topics at %s: %w; choose an earlier time with --at", status.TimeText(r.point.Time), status.ErrState)
	}
	if err == nil {
		r.unpinDefaults()
	}
	if err == nil && len(r.point.Shortfalls()) > 0 {
		r.point.Complete, err = ix.NewestComplete(ctx, at)
		if err == nil && r.point.Complete == 0 {
			r.point.Complete, err = ix.OldestComplete(ctx)
		}
	}
	return err
}

// origin is that generation up to the state's time.
func (r *rebuild) origin() string { return rebuiltMark + r.point.Archive + "/" }

// rebuiltTo returns the time to which a topic was rebuilt from this archive, as text.
func (r *rebuild) rebuiltTo(image *meta.Image, id types.TopicID) (string, bool) {
	from, at := originOf(image, id)
	return at, from == r.point.Archive
}

// originOf returns the archive and the time from which a topic was rebuilt, or empty strings.
func originOf(image *meta.Image, id types.TopicID) (from, at string) {
	rec, _ := image.Partition(id, 0)
	if rec == nil || len(rec.Promotions) == 0 {
		return "", ""
	}
	if origin, rebuilt := strings.CutPrefix(rec.Promotions[0].StartID, rebuiltMark); rebuilt {
		from, at, _ = strings.Cut(origin, "/")
	}
	return from, at
}

func (r *rebuild) sortTopics() error {
	selected, err := parseSelection(r.Topics)
	if err != nil {
		return err
	}
	excluded, err := parseSelection(r.Exclude)
	if err != nil {
		return err
	}
	topics, err := selectArchived(r.point.Topics, selected, r.point.Time)
	if err != nil {
		return err
	}
	image := r.d.Node.Image()
	for _, t := range topics {
		if excluded.has(t.Name) {
			continue
		}
		here, exists := image.TopicByName(t.Name)
		if !exists && r.d.IsSourceTopic(t.Name) {
			return fmt.Errorf("topic %s exists at a mirror's source: %w; use an empty cluster, or leave the topic out with --exclude",
				t.Name, status.ErrState)
		}
		if !exists {
			r.fresh = append(r.fresh, t)
			continue
		}
		switch to, rebuilt := r.rebuiltTo(image, here.ID); {
		case !rebuilt:
			return fmt.Errorf("topic %s exists, and was not rebuilt from this archive: %w; use an empty cluster, or leave the topic out with --exclude", t.Name, status.ErrState)
		case r.RestoreRetention && to != status.TimeText(r.point.Time):
			return fmt.Errorf("topic %s was rebuilt to another time, at which its retention may have differed: %w; repeat the command with --at %s. Select topics that were rebuilt to different times with --topic",
				t.Name, status.ErrState, to)
		case here.Record.Drill == nil:
			r.earlier = append(r.earlier, t)
		case to != status.TimeText(r.point.Time):
			return fmt.Errorf("the rebuild of topic %s is unfinished: %w; repeat the command with --at %s", t.Name, status.ErrState, to)
		default:
			r.unfinished = append(r.unfinished, t)
		}
	}
	if r.RestoreRetention && len(r.earlier) > 0 {
		r.fresh = nil // the last step of a rebuild brings back no topic that was left out or deleted since
	}
	return nil
}

func (r *rebuild) planOf(topics []catalog.Topic) (p *plan, leftOut []string, err error) {
	p = newPlan(rebuildName, r.point.Time, status.RestoreRequest{})
	leftOut, err = r.addArchived(p, r.point, topics)
	for _, t := range p.Topics {
		delete(t.Overrides, "min.compaction.lag.ms")
		delete(t.Overrides, "max.compaction.lag.ms")
		if !r.d.Config.Topic(t.Configs).Delete {
			clear(t.Overrides)
		}
	}
	return p, leftOut, err
}

// create makes the downloaded topics appear, and finishes them together with those of an interrupted rebuild.
func (r *rebuild) create(ctx context.Context, fresh, all *plan) error {
	if len(fresh.topics) > 0 {
		if err := r.restoreMetadata(ctx); err != nil {
			return err
		}
		run := r.d.IDs.Fresh()
		record := meta.DrillRecord{Name: "rebuild-" + run, Run: run, Mirror: rebuildName, At: r.d.Node.Now(), Prefix: rebuildName, RestoredTo: fresh.At}
		err := r.d.Forks.Create(ctx, record, func(begun meta.Revision) ([]control.ForkedTopic, error) {
			topics, err := r.fork(ctx, fresh, record.Mark(), begun)
			for i, t := range topics {
				for _, p := range t.Partitions {
					p.Promotions[0].StartID, p.Promotions[0].Mirror = r.origin()+status.TimeText(fresh.At), fresh.topics[i].Mirror
				}
			}
			return topics, err
		})
		if err != nil {
			return err
		}
		all.Warnings = append(all.Warnings, r.release(ctx, fresh)...)
	}
	if len(r.unfinished) > 0 { // the interrupted rebuild may have left its downloads
		all.Warnings = append(all.Warnings, r.release(ctx, all)...)
	}
	topics := forkedTopics(r.d.Node.Image(), all)
	if err := r.open(ctx, all, topics); err != nil {
		return fmt.Errorf("the topics were rebuilt, but not their groups: %w", err)
	}
	if i := slices.IndexFunc(all.Groups, func(g status.RestoredGroup) bool { return g.Fault != "" }); i >= 0 {
		return fmt.Errorf("the topics were rebuilt, but group %q did not get its offsets (%s): %w", all.Groups[i].Group, all.Groups[i].Fault, status.ErrState)
	}
	for _, step := range []func(*meta.Image) ([]meta.Plan, error){r.rememberRetention, r.rememberOriginals, r.finishTopics} {
		if err := r.d.Commit(ctx, step); err != nil {
			return err
		}
	}
	all.warnOf(note.Warning.Of("copying"), r.awaitReplicas(ctx, topics),
		"Some replicas of these partitions are still being copied: %s.")
	if len(topics) > 0 {
		r.d.Emit(status.Event{At: r.d.Node.Now(), Kind: "RESTORED", From: types.NoOffset, To: types.NoOffset,
			Message: strings.Join(append([]string{r.summary(all, "Rebuilt")}, all.HoleWarnings...), " ")})
	}
	return nil
}

// forkedTopics returns the planned topics as they exist.
func forkedTopics(image *meta.Image, p *plan) (topics []control.ForkedTopic) {
	for _, planned := range p.topics {
		t, ok := image.TopicByName(planned.Name)
		if !ok {
			continue // deleted meanwhile
		}
		forked := control.ForkedTopic{Name: planned.Name, ID: t.ID}
		for part := range image.PartitionsOf(t.ID) {
			if part.Record != nil && len(part.Record.Promotions) > 0 {
				forked.Partitions = append(forked.Partitions, *part.Record)
			}
		}
		topics = append(topics, forked)
	}
	return topics
}

func (r *rebuild) summary(p *plan, verb string) string {
	return fmt.Sprintf("%s %s and %s as of %s, from archive %s.", verb, phrase.Count(len(p.topics), "topic"), phrase.Count(len(p.Groups), "group"), status.TimeText(p.At), r.point.Archive)
}

func (r *rebuild) report(p *plan, leftOut []string, progress archive.Progress) status.Rebuild {
	out := status.Rebuild{
		Archive: r.point.Archive, At: p.At, DryRun: r.DryRun, Done: progress.Done, Bytes: progress.Bytes, Groups: len(p.Groups),
		Topics: []status.RebuiltTopic{}, LeftOut: append([]string{}, leftOut...), Warnings: p.Warnings,
		Message: p.Message, Holes: p.Holes,
		Findings: p.Findings,
	}
	if len(p.topics) > 0 || !r.RestoreRetention {
		out.Warnings = append(r.warnings(), out.Warnings...)
	}
	switch {
	case len(p.topics) == 0 && len(r.earlier) > 0:
	case progress.Done:
		out.Message = append(out.Message, r.summary(p, "Rebuilt"))
	default:
		out.Message = append(out.Message, r.summary(p, "This rebuilds"))
	}
	for _, t := range p.topics {
		shown := status.RebuiltTopic{Topic: t.Name, Partitions: len(t.partitions)}
		for _, part := range t.partitions {
			shown.Offsets, shown.Bytes = shown.Offsets+int64(part.End-part.Start), shown.Bytes+part.Bytes
		}
		out.Topics, out.TotalBytes = append(out.Topics, shown), out.TotalBytes+shown.Bytes
	}
	if len(r.earlier) > 0 && !r.RestoreRetention {
		out.Message = append(out.Message, fmt.Sprintf("Already rebuilt: %s.", phrase.Count(len(r.earlier), "topic")))
	}
	switch topics := phrase.Count(len(r.earlier)+len(p.topics), "topic"); {
	case r.RestoreRetention && progress.Done:
		out.Message = append(out.Message, "Turned retention back on for "+topics+". Records that have expired are now deleted.")
	case r.RestoreRetention:
		out.Message = append(out.Message, "This turns retention back on for "+topics+", which deletes the records that have expired.")
	case len(p.topics) > 0:
		const advice = "Retention is off, so that old records do not expire. Once the applications have caught up, "
		command := fmt.Sprintf("tidemark archive rebuild --restore-retention --at %s --archive %s", status.TimeText(p.At),
			r.point.Archive)
		step := note.Later.Of("retention").Asks(advice+"turn it on.", command).For(advice + "run `" + command + "`.")
		out.Message, out.Findings = append(out.Message, note.Messages(step)...), append(out.Findings, step...)
	}
	return out
}

// warnings are those of the rebuild as a whole.
func (r *rebuild) warnings() (list []string) {
	if shortfalls := r.point.Shortfalls(); len(shortfalls) > 0 && r.point.Complete > 0 {
		list = append(list, fmt.Sprintf("This state is incomplete, because %s. The nearest complete one is --at %s.",
			shortfalls[0], status.TimeText(r.point.Complete)))
	}
	if len(r.point.Cluster.ACLs) > 0 && !r.d.Config.Security.Authorizes() {
		list = append(list, "The lost cluster had ACLs, but this one does not enforce them, "+
			"so every client can read the records. Set authorizer=acl.")
	}
	return list
}
