package planning

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

var restartNotes = map[string]note.Note{
	planrecord.RestartTransactional: findings.Restart.Explains("Kafka does not know these transactional producers' " +
		"epochs, and fails them. Restart them after the cutover"),
	planrecord.RestartSequenceGap: findings.Restart.Explains("librdkafka's idempotent producer can fail at Kafka with " +
		"OUT_OF_ORDER_SEQUENCE_NUMBER. Restart these after the cutover"),
	planrecord.RestartNewTopicID: findings.Restart.Explains("franz-go fails with UNKNOWN_TOPIC_ID on a topic that is " +
		"created or rebuilt. Restart these after the cutover"),
	planrecord.RestartLowerOffsets: noteStopConsumers.Explains("Kafka's offsets will be lower, " +
		"so a running consumer could skip records. The cutover waits until you stop these"),
	planrecord.RestartNotFetching: noteStopConsumers.Explains("A consumer that does not fetch cannot be prepared, " +
		"and could skip records. The cutover waits until these fetch again or are stopped"),
}

// movesClients decides whether a request takes running clients along. A hook implies that for a
// new return of all topics.
func (svc *Service) movesClients(rec *meta.MirrorRecord, r status.ReturnRequest) (bool, error) {
	stored := localstate.StoresSafeguards(svc.env.Node.Image())
	if r.MoveClients && !stored {
		return false, fmt.Errorf("mirror %s: --move-clients needs feature level %d: %w; run `tidemark cluster upgrade`", rec.Name, meta.LevelRouting, status.ErrState)
	}
	return r.MoveClients || stored && svc.hook.Enabled() && len(r.Topics) == 0 && !rec.Return.Active(), nil
}

func (p *planner) explainMemberships(groups tasks.GroupSet) {
	p.notes.AddFor(detail("memberships", "The cutover ends the memberships of these groups, "+
		"whose consumers rejoin at Kafka with their committed offsets"), groups.ActiveHere...)
	p.notes.AddFor(warning("members-removed", "The cutover REMOVES the members that Kafka lists for these groups. "+
		"Stop any that still run there, or they read the copied records again"), groups.ActiveAtKafka...)
}

// planClients states what becomes of the connected clients.
func (p *planner) planClients(ctx context.Context) error {
	if p.shown.MoveClients = p.ret.MoveClients; !p.ret.MoveClients {
		p.notes.Add(noteClients.About(p.moving.ActiveHere...))
		return nil
	}
	found, err := p.leaders.Dispatch(ctx, p.rec.Name, tasks.Task{Kind: tasks.Clients}, nil)
	if err != nil {
		return err
	}
	p.notes.Add(noteHandover)
	p.checkWayToKafka(found.Clients)
	p.planBalancer(ctx)
	p.explainFranzGo(clientinfo.Merge(found.Clients), p.env.Node.Now())
	for _, t := range p.ret.Topics {
		if !t.Renumber && slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Map.Shift() > 0 }) {
			p.notes.AddFor(noteRereads, t.Name)
		}
	}
	for _, c := range clientinfo.Merge(found.Clients) {
		if reason := planrecord.RestartReason(c, p.ret, p.env.Node.Now()); reason != "" {
			p.shown.Restarts = append(p.shown.Restarts, status.ClientRestart{ClientID: c.ClientID, Host: c.Host, Software: c.Software, Reason: reason})
			p.notes.AddFor(restartNotes[reason], c.ClientID)
		}
	}
	p.shown.Restarts = slices.Compact(p.shown.Restarts)
	return p.checkMarkers(ctx)
}

// checkWayToKafka blocks if only a hook implies that clients move, and nothing would send them on.
// They use this cluster's own addresses, which the hook does not touch.
func (p *planner) checkWayToKafka(connected []clients.Client) {
	var ids []string
	for _, c := range connected {
		if c.MayUse(func(name string) bool { return p.ret.Topic(name) != nil }) {
			ids = append(ids, c.ClientID)
		}
	}
	switch {
	case p.env.Config.Route.SendsClientsOn():
	case p.request.MoveClients || p.shown.Resumes:
		p.notes.AddFor(note.After.Of("move-addresses").Asks("Nothing sends clients to Kafka. "+
			"When it is ready, lead this cluster's addresses there, or restart these"), ids...)
	default:
		p.notes.AddFor(blocker("no-way-to-kafka",
			"The route hook cannot move clients that use this cluster's own addresses. Set mirror.route.addresses on "+
				"every node, or pass --move-clients and move those addresses yourself, or stop these"), ids...)
	}
}

// checkMarkers blocks unless the handover's markers can be copied.
func (p *planner) checkMarkers(ctx context.Context) error {
	if p.ret.Markers || !p.ret.KeepsOffsets() {
		return nil
	}
	p.transacts = true
	allowed, err := p.kafka.MayTransact(ctx, tasks.TransactionalPrefix+p.ret.ID)
	if err == nil && !allowed {
		p.blockOnTransactionalIDs()
	}
	return err
}

// PreviewResume shows the plan in progress, with the clients as they are now.
func (svc *Service) PreviewResume(
	ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest,
) (status.ReturnPlan, error) {
	ret := *rec.Return
	p := svc.plannerFor(rec)
	p.ret, p.shown = &ret, PlanInProgress(rec)
	moves, err := svc.movesClients(rec, r)
	err = cmp.Or(CheckResume(rec, r), err, svc.env.CheckProperties(r.AdminConfig))
	if ret.MoveClients = ret.MoveClients || moves; err != nil || !ret.MoveClients || !ret.Phase.IsBeforeCutover() {
		return p.shown, err
	}
	if len(r.AdminConfig) > 0 {
		ret.ClientConfig = r.AdminConfig
	}
	if p.kafka, err = svc.env.DialWriter(ret.Bootstrap, ret.ClientConfig, ret.ClusterID); err != nil {
		return p.shown, err
	}
	defer p.kafka.Close()
	for _, t := range ret.Topics {
		p.topics = append(p.topics, t.Name)
	}
	groups, err := p.settledGroups(ctx)
	if p.explainMemberships(groups); err == nil {
		err = p.planClients(ctx)
	}
	if err != nil {
		return p.shown, fmt.Errorf("mirror %s: cannot plan the move of the clients: %w: %w", rec.Name, err, status.ErrState)
	}
	p.showGrants()
	p.shown.Findings = p.findings()
	blockers, others := p.messages()
	p.shown.Blockers, p.shown.Message = blockers, append(p.shown.Message, others...)
	return p.shown, nil
}

// ResumesWithClients reports whether a request adds running clients to a return, and fails if it cannot.
func (svc *Service) ResumesWithClients(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (bool, error) {
	if moves, err := svc.movesClients(rec, r); !moves || rec.Return.MoveClients {
		return false, err
	}
	plan, err := svc.PreviewResume(ctx, rec, r)
	if err == nil && len(plan.Blockers) > 0 {
		err = fmt.Errorf("mirror %s: %s: %w", rec.Name, plan.Blockers[0], status.ErrRefusedParts)
	}
	return err == nil, err
}

// explainFranzGo names the franz-go clients that continue without a restart, but late or with repeats. That library
// ignores hidden leader epochs, and a cooperative member keeps fetching from its old position until it has rejoined.
func (p *planner) explainFranzGo(connected []clients.Client, now types.Millis) {
	for _, c := range connected {
		if c.Software != "kgo" || planrecord.RestartReason(c, p.ret, now) != "" {
			continue
		}
		var repeats int64
		for _, t := range p.ret.Topics {
			if !c.MayUse(func(name string) bool { return name == t.Name }) {
				continue
			}
			if c.ProducedAt > 0 {
				p.notes.AddFor(findings.RestartStalled.Explains("franz-go's producer stands still for about 40 "+
					"seconds after the cutover, until it accepts Kafka's leader epochs. "+
					"To avoid that, restart these at Kafka"), c.ClientID)
			}
			for _, plan := range t.Partitions {
				repeats += int64(max(0, plan.Map.Shift()))
			}
		}
		if c.Member && repeats > 0 {
			records := phrase.Count(repeats, "record")
			n := warning("member-rereads", "These franz-go members can reread up to %s unless you stop them", records).
				Explains("A franz-go group member fetches at Kafka before it has rejoined, "+
					"so its group can read up to %s again. To avoid that, stop these before the cutover", records)
			p.notes.AddFor(n, c.ClientID)
		}
	}
}

// isShifted reports whether some of a topic's records get other offsets at Kafka.
func isShifted(t *meta.ReturnTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Map.Shift() != 0 })
}
