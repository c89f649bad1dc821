package planning

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// planBytesMax applies below feature level 6, where the mirror's record is one value. It
// leaves room for what a return adds later.
const planBytesMax = 900 << 10

// planner builds the plan of a return. It changes nothing.
type planner struct {
	env     *host.Env
	peers   *peer.Router
	leaders *tasks.Dispatcher
	hook    Hook

	image   *meta.Image
	rec     *meta.MirrorRecord
	request status.ReturnRequest // its lists of topics are sorted
	topics  []string             // sorted
	kafka   source.Writer
	view    kafkastate.View
	early   bool // the topics are still mirrored

	access    map[string]source.TopicAccess
	cluster   source.Operations
	drafts    map[string]*draft // by topic; absent if Kafka denies or rejects its settings
	surveys   map[string][]writeback.Survey
	undecided []string                            // topics with transactions or writes that Kafka may still end
	written   map[types.TopicID]*meta.ReturnTopic // ret.Earlier by Kafka's id
	outlived  map[string]int64                    // by topic, the records that only an outage has kept, unless all groups have read them
	backlog   writeback.Backlog
	moving    tasks.GroupSet
	carried   carried
	changes   changes
	duration  duration
	truncated truncated
	// splitBrain has the compacted topics that both clusters have written since the failover.
	splitBrain map[string]bool
	// began is when the planning began, and took how long it had taken before the measurements.
	began, took types.Millis
	// vaultNeed is what each broker's vault gets, and diskNeed the part of it that takes more disk space.
	vaultNeed, diskNeed map[types.BrokerID]int64
	// offsetsUnsearched is set if the user may not look for hanging transactions in Kafka's offsets topic.
	offsetsUnsearched bool
	// twoPhase is set if jobs like Flink's have run here, and transacts if the copy may write transactions.
	twoPhase, transacts bool

	ret             *meta.Return
	shown           status.ReturnPlan
	notes           note.List
	required        []string // commands that remove blockers, apart from those for needed
	needed, helpful grants   // of the return's user
	proving         grants   // optional, for what the preview calls unproven
}

// newPlanner selects the topics and connects to Kafka. The caller closes p.kafka.
func (svc *Service) newPlanner(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*planner, error) {
	r.Renumber = planrecord.Sorted(r.Renumber)
	r.Topics, r.Append, r.Rebuild, r.AllowExpiry = planrecord.Sorted(r.Topics), planrecord.Sorted(r.Append),
		planrecord.Sorted(r.Rebuild), planrecord.Sorted(r.AllowExpiry)
	p := svc.plannerFor(rec)
	p.request = r
	if p.image.FeatureLevel(meta.FeatureMetadata) < meta.LevelSourceState {
		return nil, fmt.Errorf("mirror %s: this needs feature level %d: %w; run `tidemark cluster upgrade`", rec.Name, meta.LevelSourceState, status.ErrState)
	}
	err := cmp.Or(host.NotReturning(rec), checkNumbers(r), svc.CheckAccepted(r.Accept), svc.checkCarry(r.Carry),
		checkRenumber(svc.env, r.Renumber),
		svc.env.CheckProperties(r.AdminConfig), svc.env.CheckProperties(r.SourceConfig))
	if err == nil {
		err = p.selectTopics()
	}
	if err == nil && len(r.To) > 0 { // the mirror's credentials would go to a new address
		err = svc.env.CheckProperties(p.mirrorConfig())
	}
	if err != nil {
		return nil, err
	}
	p.ret = &meta.Return{ID: svc.env.IDs.Fresh(), Phase: meta.ReturnSaving, Restore: host.RestoreOf(p.image),
		ClusterID: rec.SourceClusterID, Bootstrap: rec.Bootstrap, ClientConfig: r.AdminConfig, MirrorConfig: r.SourceConfig,
		Accepted: r.Accept, Carry: slices.Compact(planrecord.Sorted(r.Carry)), Undo: meta.UndoPossible,
		CopyOnly: r.CopyOnly, TimeoutMs: cmp.Or(r.TimeoutMs, planrecord.DefaultTimeout)}
	if p.ret.MoveClients, err = svc.movesClients(rec, r); err != nil {
		return nil, err
	}
	if len(r.To) > 0 {
		p.ret.ClusterID, p.ret.Bootstrap = "", r.To
	}
	if len(r.AdminConfig) == 0 {
		p.ret.ClientConfig = p.mirrorConfig()
	}
	if p.kafka, err = svc.env.DialWriter(p.ret.Bootstrap, p.ret.ClientConfig, p.ret.ClusterID); err != nil {
		return nil, err
	}
	md, err := p.kafka.Metadata(ctx, []string{})
	switch {
	case errors.Is(err, source.ErrOtherCluster), errors.Is(err, source.ErrUnreachable) && len(r.To) == 0:
		err = fmt.Errorf("%w; to return to a new Kafka cluster, name it with --to", err)
	case err == nil && md.Tidemark:
		err = errors.New("the other cluster runs Tidemark; create a mirror of this cluster there, run `tidemark mirror failback NAME` on it, and then a switchover")
	case err == nil:
		err = p.checkEarly(md.ClusterID)
	}
	if err != nil {
		p.kafka.Close()
		return nil, fmt.Errorf("mirror %s: %w: %w", rec.Name, status.ErrState, err)
	}
	p.ret.ClusterID = md.ClusterID
	p.kafka.Pin(md.ClusterID)
	return p, nil
}

func (p *planner) connection() tasks.Connection {
	return tasks.ConnectionOf(p.ret)
}

func (p *planner) mirrorConfig() map[string]string {
	if len(p.request.SourceConfig) > 0 {
		return p.request.SourceConfig
	}
	return p.rec.ClientConfig
}

func (p *planner) selectTopics() error {
	topics, skipped, err := localstate.Returnable(p.image, p.rec)
	if err != nil {
		return err
	}
	if len(topics) == 0 {
		topics = p.selectMirrored()
	}
	r := p.request
	p.topics = slices.DeleteFunc(topics, func(t string) bool { return len(r.Topics) > 0 && !planrecord.Has(r.Topics, t) })
	appended := planrecord.Named(r.Append)
	for _, name := range slices.Concat(r.Topics, appended, r.Rebuild, planrecord.Named(r.AllowExpiry), planrecord.Named(r.Renumber)) {
		if !planrecord.Has(p.topics, name) {
			return fmt.Errorf("%w: %q is not a selected topic that is writable here and in the filter of mirror %s", mirrorconfig.ErrSpec, name, p.rec.Name)
		}
		if planrecord.Has(appended, name) && planrecord.Has(r.Rebuild, name) {
			return fmt.Errorf("%w: topic %s cannot be both appended to and rebuilt", mirrorconfig.ErrSpec, name)
		}
	}
	if len(p.topics) == 0 {
		return fmt.Errorf("mirror %s has no topic that is writable here: %w; this command applies after a failover", p.rec.Name, status.ErrState)
	}
	if len(r.Topics) == 0 {
		p.notes.AddFor(noteSkippedTopics, skipped...)
	}
	return nil
}

func (p *planner) promotions(id types.TopicID) int {
	if rec, _ := p.image.Partition(id, 0); rec != nil {
		return len(rec.Promotions)
	}
	return 0
}

// earlier returns what an aborted return wrote to Kafka's present topic, or nil.
func (p *planner) earlier(name string) *meta.ReturnTopic {
	if at := p.view.Topics[name]; at != nil {
		return p.written[at.ID]
	}
	return nil
}

// survey has the leaders compare their partitions with Kafka's. The results are in order.
func (p *planner) survey(ctx context.Context, kind string) (found tasks.Report, err error) {
	p.ret.Earlier = slices.DeleteFunc(slices.Clone(writeback.Written(p.rec.Return)), func(t meta.ReturnTopic) bool {
		_, exists := p.image.Topic(t.ID)
		return !exists || t.Promotions != p.promotions(t.ID)
	})
	p.written = map[types.TopicID]*meta.ReturnTopic{}
	for i, t := range slices.Backward(p.ret.Earlier) {
		p.written[t.KafkaID] = &p.ret.Earlier[i]
	}
	t := tasks.Task{Kind: kind, Kafka: p.connection()}
	for _, name := range p.topics {
		local, _ := p.image.TopicByName(name)
		earlier := p.earlier(name)
		for n := range local.Record.Partitions {
			next := tasks.Part{
				TopicPartition: types.TopicPartition{Topic: name, Partition: n}, ID: local.ID,
				Rebuild: planrecord.Has(p.request.Rebuild, name),
			}
			if d := p.drafts[name]; d != nil {
				next.Final = new(d.configs.Retention())
			}
			if earlier != nil && int(n) < len(earlier.Partitions) {
				next.Earlier, next.Series = &earlier.Partitions[n], earlier.Series
			}
			t.Parts = append(t.Parts, next)
		}
	}
	err = halts.Await(ctx, func() (err error) { // rides out an election
		found, err = p.leaders.Dispatch(ctx, p.rec.Name, t, nil)
		return cmp.Or(err, found.Failure())
	})
	return found, err
}

func (svc *Service) plan(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*planner, error) {
	p, err := svc.newPlanner(ctx, rec, r)
	if err != nil {
		return nil, err
	}
	defer p.kafka.Close()
	p.shown = status.ReturnPlan{Mirror: rec.Name, ClusterID: p.ret.ClusterID, Topics: []status.ReturnTopicPlan{}}
	var readable bool
	err = p.leaveOutKept(ctx)
	if err == nil {
		readable, err = p.checkAccess(ctx)
	}
	if err == nil && !readable {
		err = p.anticipateGrants(ctx)
	}
	for _, step := range []func(context.Context) error{p.planTopics, p.planOpenTransactions, p.planTransactions,
		p.planGroups, p.planClients,
		p.planChanges, p.planCarriedACLs, p.planCarriedQuotas, p.checkMirror, p.planRenumberedClients, p.planOneSided,
		p.planDuration, p.planOutcome, p.checkVersions} {
		if err == nil && readable {
			err = step(ctx)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("mirror %s: cannot plan the return: %w: %w", rec.Name, err, status.ErrState)
	}
	p.checkSize()
	p.showGrants()
	if p.early {
		p.notes.Add(noteEarly)
	}
	p.shown.Routine = p.notes.MoveRoutineLast()
	p.shown.Settings = p.ret.Settings
	p.shown.Blockers, p.shown.Message = p.messages()
	p.shown.Findings = p.findings()
	p.recordSteps()
	if len(p.shown.Blockers) == 0 && !p.early {
		p.ret.Plan = withHanging(writeback.PlanID(p.ret), p.ret.Hanging)
		p.shown.Plan = p.ret.Plan
	}
	return p, nil
}

// checkSize blocks a plan that the cluster's feature level cannot store.
func (p *planner) checkSize() {
	if localstate.StoresSafeguards(p.image) {
		return
	}
	if encoded, _ := json.Marshal(p.ret); len(encoded) > planBytesMax {
		p.notes.Add(blocker("plan-size", "The plan is too large to store. "+
			"Run `tidemark cluster upgrade`, or return fewer topics at a time with --topic."))
	}
}

// PlanInProgress describes a mirror's stored return.
func PlanInProgress(rec *meta.MirrorRecord) status.ReturnPlan {
	ret := rec.Return
	plan := status.ReturnPlan{Mirror: rec.Name, ClusterID: ret.ClusterID, Plan: ret.Plan, Resumes: true, Settings: ret.Settings, GroupEffects: ret.GroupEffects, MoveClients: ret.MoveClients,
		Message: []string{"This return is already in the phase " + string(ret.Phase) + "; no new one would be started."}}
	for _, t := range ret.Topics {
		plan.Topics = append(plan.Topics, status.ReturnTopicPlan{
			Topic: t.Name, Mode: t.Mode, Renumber: t.Renumber, Partitions: len(t.Partitions), Settings: planrecord.LeftToDefaults(t),
		})
	}
	return plan
}
