package planning

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// restorePlanner builds the plan of a restore at the source. It changes nothing.
type restorePlanner struct {
	*reader
	draft    *returnplan.Draft
	history  localstate.History
	query    status.SourceRestoreRequest
	to       *meta.ToSource
	compared *outcome.Difference
	proposed []string // the topics to replace instead
	required []string // the commands that remove blockers, apart from grants
	preview  status.SourceRestorePlan
}

func (svc *Service) restorePlan(
	ctx context.Context, rec *meta.MirrorRecord, q status.SourceRestoreRequest,
) (*restorePlanner, error) {
	p, err := svc.newRestorePlanner(rec, q)
	if err != nil {
		return nil, err
	}
	defer p.close()
	switch {
	case q.ACLs:
		err = p.planACLs(ctx)
	case len(q.Groups) > 0:
		err = p.planOffsets(ctx)
	case q.Finish:
		err = p.planFinish(ctx)
	default:
		err = p.planRestoredTopics(ctx)
	}
	if err == nil {
		err = p.decide(ctx, (*returnplan.Draft).CheckAPIs)
	}
	if isInvalid(err) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("mirror %s: cannot plan the restore: %w: %w", rec.Name, err, status.ErrState)
	}
	for e := range p.image.Mirrors() {
		if other := e.Record.Writing(); other != nil && other.ClusterID == p.ret.ClusterID {
			p.draft.Notes.AddFor(note.Blocker.Of("other-return").Says("Wait for the return or restore of mirror"), e.ID)
		}
	}
	if !p.draft.IsBlocked() {
		p.ret.Plan = p.planID()
	}
	p.preview = DescribeRestore(rec.Name, p.ret)
	p.draft.Notes.Add(note.After.Of("").For(p.ret.Notes...)...)
	blockers, others := p.draft.Ranked()
	p.preview.Difference = p.compared
	p.preview.Proposed = p.proposed
	p.draft.Permissions.Helpful = nil // staging shows whether there are transactions
	p.preview.Grants, p.preview.Findings = p.grants(p.draft.Permissions, slices.Concat(blockers, others),
		"recognize exactly-once applications", p.required...)
	p.preview.Blockers, p.preview.Message = note.Messages(blockers), note.Messages(others)
	countNewer(&p.preview)
	return p, nil
}

// isInvalid reports whether an error says that a request cannot be served, however often it is repeated.
func isInvalid(err error) bool {
	return errors.Is(err, mirrorconfig.ErrSpec) || errors.Is(err, status.ErrState)
}

// require reads what the user may do with the selected topics, and blocks on the missing permissions.
func (p *restorePlanner) require(ctx context.Context, operations ...acl.Operation) error {
	err := p.readAccess(ctx, p.topics)
	for _, name := range p.topics {
		p.draft.Require(name, operations...)
	}
	return err
}

// decide takes a step of the draft, and starts it over until it has no open question.
func (p *restorePlanner) decide(ctx context.Context, step func(*returnplan.Draft)) error {
	draft, ret := *p.draft, *p.ret
	return answerer{reader: p.reader}.decide(ctx, func() any {
		*p.draft, *p.ret = draft, ret
		step(p.draft)
		return p.draft.Open
	})
}

// blockIfRejected turns an error code from Kafka into a blocker.
func (p *restorePlanner) blockIfRejected(err error) error {
	rejection, err := rejectionOf(err)
	p.draft.Reject(rejection)
	return err
}

// countNewer copies the offsets that go to the vault from the difference to the topics.
func countNewer(plan *status.SourceRestorePlan) {
	if plan.Difference == nil {
		return
	}
	leaving := map[string]int64{}
	for _, c := range plan.Difference.Changes {
		if c.Kind == outcome.KindNewerLeave {
			leaving[c.Topic] += c.Offsets
		}
	}
	for i, t := range plan.Topics {
		plan.Topics[i].Newer = leaving[t.Topic]
	}
}

func (svc *Service) newRestorePlanner(rec *meta.MirrorRecord, q status.SourceRestoreRequest) (*restorePlanner, error) {
	if err := svc.checkRestore(rec, q); err != nil {
		return nil, err
	}
	to := &meta.ToSource{
		Request: Fingerprint(q), Replace: len(q.Replace) > 0, Unfinished: writeback.Unfinished(rec.SourceRestore),
		Archive: q.Archive, AcceptHoles: q.AcceptHoles, ListsEntries: len(q.Replace) > 0,
	}
	if last := rec.SourceRestore; last != nil && last.ClusterID == rec.SourceClusterID {
		to.Replaced = last.ToSource.Replaced
	}
	ret := &meta.Return{
		Phase: meta.ReturnRestoring, ClusterID: rec.SourceClusterID, Bootstrap: rec.Bootstrap, ClientConfig: q.AdminConfig,
		Accepted: q.Accept, Undo: meta.UndoPossible, ToSource: to,
		ID: svc.env.IDs.Fresh(), Restore: host.RestoreOf(svc.env.Node.Image()),
	}
	if q.Prefix != "" || to.Replace {
		ret.Phase = meta.RestoreStaging
	}
	reader, err := svc.connect(rec, ret)
	if err != nil {
		return nil, err
	}
	draft := &returnplan.Draft{Facts: reader.facts, Return: ret}
	return &restorePlanner{reader: reader, draft: draft, history: svc.history, query: q, to: to}, nil
}

// planID identifies what a restore does to the source. It covers the previous restore, so that
// the same change can be made twice.
func (p *restorePlanner) planID() string {
	h := sha256.New()
	if last := p.rec.SourceRestore; last != nil {
		fmt.Fprintln(h, last.ID)
	}
	fmt.Fprintf(h, "%d %q %q %t %t %#v %q %q\n", p.to.At, p.ret.ClusterID, p.to.Request, p.ret.Markers, p.ret.Direct, p.ret.Settings, p.to.AddACLs, p.to.RemoveACLs)
	for _, s := range p.ret.GroupSettings {
		fmt.Fprintf(h, "%#v\n", s)
	}
	for _, t := range p.ret.Topics {
		if at := p.view.Topics[t.Name]; at != nil {
			fmt.Fprintln(h, at.ID)
		}
		fmt.Fprintf(h, "%q %s %d %v %#v\n", t.Name, t.Past.OfID, t.Replicas, t.Partitions, t.Settings)
	}
	for _, t := range p.to.Finish {
		fmt.Fprintf(h, "%#v\n", t)
	}
	for _, o := range p.to.Offsets {
		fmt.Fprintf(h, "%q %q %d %d\n", o.Group, o.Topic, o.Partition, o.Offset)
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:6])
}

// isRepeat reports whether the last restore has created exactly the requested topics.
func (p *restorePlanner) isRepeat() bool {
	last := p.rec.SourceRestore
	return p.query.Prefix != "" && last != nil && last.Phase == meta.ReturnDone && last.ToSource.Request == p.to.Request && last.ToSource.At == p.to.At &&
		!slices.ContainsFunc(last.Topics, func(t meta.ReturnTopic) bool {
			at := p.view.Topics[t.Name]
			return at == nil || at.ID != t.KafkaID
		})
}

// DescribeRestore describes a planned or stored restore.
func DescribeRestore(mirror string, ret *meta.Return) status.SourceRestorePlan {
	to := ret.ToSource
	plan := status.SourceRestorePlan{Mirror: mirror, ClusterID: ret.ClusterID, At: to.At, Plan: ret.Plan, Settings: ret.Settings,
		Topics: []status.SourceRestoreTopic{}, Offsets: append([]meta.RestoredOffset{}, to.Offsets...)}
	for _, t := range ret.Topics {
		shown := status.SourceRestoreTopic{Topic: t.Name, Of: t.Past.Of, Mode: RestoreMode(ret), Renumber: t.Renumber,
			Partitions: len(t.Partitions), Replicas: t.Replicas, Settings: t.Settings}
		for n, part := range t.Partitions {
			shown.Offsets += int64(t.Past.Ends[n] - part.Trim)
		}
		plan.Topics = append(plan.Topics, shown)
	}
	for _, b := range to.AddACLs {
		plan.AddACLs = append(plan.AddACLs, b.String())
	}
	for _, b := range to.RemoveACLs {
		plan.RemoveACLs = append(plan.RemoveACLs, b.String())
	}
	return plan
}

// pastTopics previews the copy that a restore would stage.
func (p *restorePlanner) pastTopics(ctx context.Context, at string, topics []string) (status.Restore, string, error) {
	sum := sha256.Sum256([]byte(p.ret.ID))
	staging := core.ForkPrefix(fmt.Sprintf("restore-%x", sum[:4]))
	past, err := p.history.Restore(ctx, p.rec.Name, status.RestoreRequest{
		At: at, Topics: topics, Prefix: staging, DryRun: true, Archive: p.query.Archive,
	})
	slices.SortFunc(past.Topics, func(a, b status.RestoredTopic) int { // as a plan's topics are
		return strings.Compare(control.CopyName(p.query.Prefix, a.Of), control.CopyName(p.query.Prefix, b.Of))
	})
	return past, staging, err
}

func (p *restorePlanner) planRestoredTopics(ctx context.Context) error {
	past, staging, err := p.pastTopics(ctx, p.query.At, p.query.Topics)
	if err != nil {
		return err
	}
	p.to.At, p.to.Staging = past.At, staging
	isArchived := past.Archived && p.to.Replace
	if isArchived && past.NotOfSource != "" {
		return fmt.Errorf("the archive's state at %s cannot replace topics at the source, because %s: %w; "+
			"restore it under a --prefix instead", status.TimeText(past.At), past.NotOfSource, status.ErrState)
	}
	p.draft.Notes.Add(note.Cover(past.Findings, note.Warning, past.Warnings...)...)
	var originals []string
	for _, t := range past.Topics {
		planned := meta.ReturnTopic{Name: control.CopyName(p.query.Prefix, t.Of), Mode: meta.ModeCreate}
		if err := control.ValidTopicName(planned.Name); err != nil {
			return fmt.Errorf("%w: %w", mirrorconfig.ErrSpec, err)
		}
		localstate.PlacePast(&planned, t)
		planned.Past.Archived = isArchived
		p.ret.Topics, p.topics, originals = append(p.ret.Topics, planned), append(p.topics, planned.Name), append(originals, t.Of)
	}
	if len(p.topics) == 0 {
		return fmt.Errorf("%w: mirror %s had no topic at %s", mirrorconfig.ErrSpec, p.rec.Name, status.TimeText(past.At))
	}
	if err := p.selectRenumbered(); err != nil {
		return err
	}
	if err := localstate.CheckFollows(p.image, p.rec.Name, p.ret.Topics, p.to.Replace); err != nil {
		return fmt.Errorf("%w: %w", err, status.ErrState)
	}
	if err := p.readAccess(ctx, slices.Compact(planrecord.Sorted(slices.Concat(p.topics, originals)))); err != nil {
		return err
	}
	for _, t := range p.ret.Topics {
		p.draft.Require(t.Name, acl.Read, acl.Write, acl.DescribeConfigs, acl.AlterConfigs)
		if p.to.Replace || t.Pads() {
			p.draft.Require(t.Name, acl.Delete)
		}
	}
	if p.draft.IsBlocked() {
		return p.anticipateRestoreGrants(ctx, past)
	}
	if err := p.readView(ctx, p.topics); err != nil {
		return err
	}
	if existing := p.view.Existing(p.topics); len(existing) > 0 && !p.to.Replace {
		p.draft.Notes.AddFor(note.Blocker.Of("topic-exists").Says(
			"Choose another --prefix, or delete these topics at the source"), existing...)
		return nil
	}
	if p.to.AcceptHoles {
		p.draft.Notes.AddFor(note.Blocker.Of("holes").Says("The source may have the records that the archive has lost. "+
			"Use --prefix with --accept-holes, or first delete"), p.view.Existing(p.topics)...)
	}
	return p.planCopy(ctx, past)
}

// planCopy plans topics whose names are free or may be taken.
func (p *restorePlanner) planCopy(ctx context.Context, past status.Restore) error {
	before, err := kafkastate.Read(ctx, p.kafka, kafkastate.Scope{
		Topics: p.topics, Configs: true, Groups: p.affects(past.Groups), Acls: !p.to.Replace,
	})
	if err != nil {
		return p.blockIfRejected(err)
	}
	p.progress.begin(stepValidating)
	settings := restoredSettings{reader: p.reader, draft: p.draft, query: p.query, to: p.to}
	if err := settings.plan(ctx, past.Topics, before); err != nil {
		return err
	}
	planMarkers := func(d *returnplan.Draft) { clientplan.PlanRestoredMarkers(d, p.query.KeepBrokerSettings) }
	err = cmp.Or(p.readClusterAccess(ctx), p.readMarkerAccess(ctx), p.decide(ctx, planMarkers),
		p.planRestoredGroups(ctx, past.Groups, before.Groups), p.planReplacement(ctx))
	if err != nil {
		return err
	}
	p.explainMirroring()
	clientplan.AdviseRenumbered(p.draft, p.to.Offsets, nil, nil)
	p.warnOfRestoredMetadata(past.Groups)
	facts := p.relateLogs(past, before)
	facts.Splits, err = p.planApplications(ctx, before.Groups)
	if err == nil {
		err = p.addOlderAtStandby(ctx, facts)
	}
	if err != nil {
		return err
	}
	err = p.decide(ctx, func(d *returnplan.Draft) {
		clientplan.TimeRestore(d, &facts)
		d.CheckReplacement()
		d.CheckRestoredSpace(facts)
	})
	p.compared = p.draft.Difference(before.State, p.to.Offsets, facts)
	p.draft.WarnOfHiddenGroups(stateOf(before, p.topics))
	if slices.ContainsFunc(p.ret.Topics, func(t meta.ReturnTopic) bool { return len(t.Past.Final) > 0 }) {
		p.draft.Notes.Add(note.Later.Of("finish").
			Asks("Later, finish the restore as its result says, to turn retention and compaction back on.").
			Explains("Retention and compaction stay off until you finish the restore with --to-source --finish."))
	}
	return err
}

// affects selects the groups that a restore of topics changes. A deletion affects any.
func (p *restorePlanner) affects(groups []status.RestoredGroup) func(string) bool {
	restored := map[string]bool{}
	for _, g := range groups {
		restored[p.query.Prefix+g.Of] = true
	}
	return func(name string) bool { return p.to.Replace || restored[name] }
}

// relateLogs says which records the restored topics share with the present ones, and which the source had deleted.
func (p *restorePlanner) relateLogs(past status.Restore, before kafkastate.Snapshot) outcome.Facts {
	facts := outcome.Facts{Logs: map[types.TopicPartition]outcome.Log{}, CopyOf: map[string]string{}}
	keepsLonger := topicconfig.Policy{Node: p.env.Config, Mirror: p.settings}.KeepsHistory()
	for i, t := range p.ret.Topics {
		at := before.Topics[t.Name]
		same := !at.ID.IsZero() && localstate.IsSameTopic(p.image, t.Past.OfID, at.ID)
		compacted := p.env.Config.Topic(past.Topics[i].Configs).Compact
		if !p.to.Replace {
			facts.CopyOf[t.Name] = t.Past.Of
		}
		for n, plan := range t.Partitions {
			log, present := outcome.Log{Deleted: localstate.SourceStart(past.Topics[i], n),
				Bytes: past.Topics[i].Partitions[n].Bytes}, same && n < len(at.Ends)
			if n < len(at.Ends) {
				log.Shared = p.sharedWith(t, n, at.ID)
			}
			if compacted && !t.Renumber { // only staging shows how many offsets are empty
				log.Fillers = int64(plan.Goal - plan.Trim)
			}
			switch {
			case log.Deleted < 0 && keepsLonger && present:
				log.Deleted = at.Starts[n]
			case log.Deleted < 0 && keepsLonger:
				p.draft.Notes.AddFor(note.Warning.Of("erased-may-return").Says("The standby has its own retention, and the history lacks "+
					"the source's log start, so records that the source had deleted may come back in"), t.Name)
			case log.Deleted >= 0 && log.Deleted < plan.Trim && (!present || at.Starts[n] > log.Deleted):
				p.draft.Notes.AddFor(note.Loss.Of("older-missing").Says("The source had older records than the standby at that time, "+
					"and they do not come back, in"), t.Name)
			}
			facts.Logs[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = log
		}
	}
	return facts
}

// planReplacement checks that nobody writes to the topics that are deleted.
func (p *restorePlanner) planReplacement(ctx context.Context) error {
	if !p.to.Replace {
		return nil
	}
	p.draft.Notes.AddFor(note.Detail.Of("replace").Says("The restore DELETES and recreates these topics at the source"),
		p.view.Existing(p.topics)...)
	p.draft.Notes.Add(p.stopClients().Explains("Stop every consumer of the topics, also those without a group: " +
		"one that keeps running can skip records. Producers may need a restart, because the topic ids change."))
	p.draft.Notes.Add(note.Before.Of("streams-state").
		Asks("Delete the local state of any Kafka Streams application that uses them, on every instance.").
		Explains("Delete the local state of Kafka Streams applications that use the topics, on every instance. " +
			"They would otherwise continue from it."))
	if err := p.blockOnHanging(ctx); err != nil {
		return err
	}
	if p.query.FenceACL {
		return p.planFence(ctx)
	}
	if err := checkFreeze(ctx, p); err != nil {
		return err
	}
	_, err := kafkastate.AwaitQuiet(ctx, p.kafka, p.view, p.topics)
	if busy, ok := errors.AsType[kafkastate.BusyError](err); ok {
		p.draft.Notes.Add(note.Blocker.Of("running-producers").Says("Stop the producers of %s, or add --fence-acl: records are arriving, "+
			"or a transaction is open.", phrase.Names(busy)))
		return nil
	}
	p.draft.Notes.Add(p.stopClients().Explains("Keep the producers stopped. A stray record is rejected, or halts the restore."))
	return err
}

// checkFreeze blocks if Kafka forbids the settings that stop the writers of a topic before its deletion.
func checkFreeze(ctx context.Context, p *restorePlanner) error {
	if p.query.SkipFence {
		return nil
	}
	err := sizefence.Validate(ctx, p.kafka, p.view.Existing(p.topics))
	if kafkaadmin.IsForbidden(err) {
		p.draft.Notes.Add(note.Blocker.Of("fence").Says("Cannot stop the topics' producers with %s: %v. "+
			"Add --fence-acl, or stop them all yourself and add --no-fence.", sizefence.Settings, err))
	}
	_, err = rejectionOf(err) // the plan names a missing permission
	return err
}

// blockOnHanging names the transactions that would keep the topics from ever being quiet.
func (p *restorePlanner) blockOnHanging(ctx context.Context) error {
	_, unstable, err := p.view.SpansAndOpen(ctx, p.kafka, p.topics)
	if err != nil || p.view.Tidemark {
		return err
	}
	maps.DeleteFunc(unstable, func(_ string, isOpen bool) bool { return !isOpen })
	open, err := p.listOpen(ctx, slices.Sorted(maps.Keys(unstable)))
	for _, t := range open {
		if !t.IsAlive && !t.IsUnproven {
			p.draft.Notes.AddFor(note.Blocker.Of("hanging").Says("Transactions are hanging at the source, and no timeout ends them. "+
				"Abort them with the listed commands, in"), fmt.Sprintf("%s-%d", t.Topic, t.Partition))
			p.required = append(p.required, t.Command)
		}
	}
	return err
}

func (p *restorePlanner) planFence(ctx context.Context) (err error) {
	if p.to.Fence, err = sourcefence.Plan(ctx, p.env, p.rec, p.query.AdminConfig, p.topics, sourcefence.ACLs); err != nil {
		p.draft.Notes.Add(note.Blocker.Of("fence").Says("Cannot fence the topics: %v.", err))
		return nil
	}
	p.to.Fence.ClientConfig = nil
	p.draft.Notes.Add(note.Warning.Of("fence").Says("The topics get DENY Write for User:* until the restore ends, "+
		"so producers fail with TOPIC_AUTHORIZATION_FAILED. The restore halts before that unless %s is a super user.",
		p.kafka.Config().Principal()))
	return nil
}

// explainMirroring says whether the standby will protect the restored topics.
func (p *restorePlanner) explainMirroring() {
	for _, name := range p.topics {
		_, here := p.image.TopicByName(name)
		switch {
		case !p.filter.Topic(name):
			p.draft.Notes.AddFor(note.Warning.Of("not-mirrored").Says(
				"These topics are outside the mirror's filter, so the standby will not copy them"), name)
		case here && !localstate.IsReadOnlyCopy(p.image, p.rec.Name, name):
			p.draft.Notes.AddFor(note.Warning.Of("name-taken").Says("The mirror cannot copy these topics, and `mirror check` fails, "+
				"until you delete those of the same name here (`tidemark mirror restore %s --discard --prefix %s`)",
				p.rec.Name, p.query.Prefix), name)
		case here:
			p.draft.Notes.AddFor(note.Detail.Of("recopy").Says(
				"The standby shows TOPIC_ID_MISMATCH meanwhile, and then mirrors these topics again in full"), name)
		}
	}
}

// RestoreMode returns the mode that a restore shows for its topics.
func RestoreMode(ret *meta.Return) string {
	if ret.ToSource.Replace {
		return "replace"
	}
	return meta.ModeCreate
}

// selectRenumbered marks the topics of a restore, which the request may name as they were or as they will be.
func (p *restorePlanner) selectRenumbered() error {
	for _, name := range planrecord.Named(p.query.Renumber) {
		if p.ret.Topic(name) == nil && p.ret.Topic(control.CopyName(p.query.Prefix, name)) == nil {
			return fmt.Errorf("%w: --renumber names %q, which is not one of the restored topics", mirrorconfig.ErrSpec, name)
		}
	}
	for i, t := range p.ret.Topics {
		p.ret.Topics[i].Renumber = planrecord.Covers(p.query.Renumber, t.Name) || planrecord.Has(p.query.Renumber, t.Past.Of)
	}
	p.draft.Notes.AddFor(note.Detail.Of("untranslated").Says("The preview shows the groups' offsets before their translation, in"),
		planrecord.Renumbered(p.ret)...)
	if p.to.Replace {
		p.draft.Notes.AddFor(note.Detail.Of("slow-abort").Says("After the deletion, --abort needs the time and the permissions for equal "+
			"offsets to put back"), planrecord.Renumbered(p.ret)...)
	}
	return nil
}

func (p *restorePlanner) stopClients() note.Note {
	action := "Stop all producers and consumers of the topics until the restore has ended"
	if len(p.to.Offsets) > 0 {
		action += ", including"
	}
	return note.Before.Of("stop-clients").Asks(action).About(planrecord.GroupsOf(p.to.Offsets)...)
}

// anticipateRestoreGrants adds what a user who lacks permissions will need next, so that one round of commands is
// usually enough.
func (p *restorePlanner) anticipateRestoreGrants(ctx context.Context, past status.Restore) error {
	for _, name := range p.topics {
		if p.facts.Kafka.Access[name].Denied.Has(acl.Create) {
			p.draft.Permissions.Needed.Add(returnplan.OnTopic(name), acl.Create)
		}
	}
	return p.requireGroups(ctx, planrecord.GroupsOf(localstate.PastOffsets(p.ret, p.query.Prefix, past.Groups)))
}
