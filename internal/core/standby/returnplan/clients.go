package returnplan

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

var restartNotes = map[string]note.Note{
	planrecord.RestartTransactional: findings.Restart.Explains("Kafka does not know these transactional producers' " +
		"ids, and fails their next transaction. Spring Kafka creates a new producer by itself. " +
		"Restart any other application that does not, after the cutover"),
	planrecord.RestartSequenceGap: findings.Restart.Explains("An idempotent producer can fail at Kafka with " +
		"OUT_OF_ORDER_SEQUENCE_NUMBER, as aiokafka does, and librdkafka if it is idle during the cutover. " +
		"Restart these after the cutover"),
	planrecord.RestartNewTopicID: findings.Restart.Explains("franz-go fails with UNKNOWN_TOPIC_ID on a topic that is " +
		"created or rebuilt, and an unknown library may do so too. Restart these after the cutover"),
	planrecord.RestartLeaderEpoch: findings.Restart.Explains("librdkafka 2.1 to 2.7 never accepts Kafka's lower leader " +
		"epochs, and stops without an error. So may an unknown library's producer, and one with acks=0. " +
		"Restart these after the cutover"),
	planrecord.RestartProducerID: noteOldProducerIDs,
	planrecord.RestartLowerOffsets: noteStopConsumers.Explains("Kafka's offsets will be lower, " +
		"so a running consumer could skip records. The cutover waits until you stop these"),
	planrecord.RestartNotFetching: noteStopConsumers.Explains("A consumer that does not fetch cannot be prepared, " +
		"and could skip records. The cutover waits until these fetch again or are stopped"),
}

var (
	noteOldProducerIDs = note.Before.Of("restart-producers").
				Asks("Restart these producers here, because the cutover waits until they have new producer ids").
				Explains("The new Kafka would issue the ids of these idempotent producers again, and then drop acknowledged " +
			"records as duplicates. The cutover waits until you restart or stop them")
	noteIdleProducers = warning("old-producer-ids", "No producer that has been running since before the failover may write "+
		"to the new Kafka, which would issue its producer id again and drop records. Restart the idle ones too.")
)

// Resume previews taking running clients along in a return that is in progress. shown describes that return.
// Only the facts about groups and clients are needed.
func Resume(f *Facts, r returnapi.ReturnRequest, ret *meta.Return, shown returnapi.ReturnPlan) Result {
	p := newPlanning(f, r, ret)
	p.shown = shown
	explainMemberships(p)
	planClients(p)
	return p.result()
}

func explainMemberships(p *planning) {
	p.draft.Notes.AddFor(detail("memberships", "The cutover ends the memberships of these groups, "+
		"whose consumers rejoin at Kafka with their committed offsets"), p.facts.Groups.ActiveHere...)
	p.draft.Notes.AddFor(warning("members-removed", "The cutover REMOVES the members that Kafka lists for these groups. "+
		"Stop any that still run there, or they read the copied records again"), p.facts.Groups.ActiveAtKafka...)
}

// planClients states what becomes of the connected clients.
func planClients(p *planning) {
	d, ret := p.draft, p.draft.Return
	p.shown.MoveClients = ret.MoveClients
	if !p.facts.IsSource() {
		d.Notes.Add(noteIdleProducers)
	}
	if !ret.MoveClients {
		d.Notes.Add(noteClients.About(p.facts.Groups.ActiveHere...))
		return
	}
	d.Notes.Add(noteHandover)
	checkWayToKafka(p)
	for _, t := range ret.Topics {
		if isShifted(t) {
			d.Notes.AddFor(noteRereads, t.Name)
		}
	}
	for _, c := range p.facts.Clients.Connected {
		reason := planrecord.RestartReason(c, ret, p.facts.Clients.At)
		if !p.facts.IsSource() && planrecord.HasOldProducerID(c, ret) {
			reason = planrecord.RestartProducerID
		}
		if reason != "" {
			restart := returnapi.ClientRestart{ClientID: c.ClientID, Host: c.Host, Software: c.Software, Reason: reason}
			p.shown.Restarts = append(p.shown.Restarts, restart)
			d.Notes.AddFor(restartNotes[reason], c.ClientID)
			d.Notes.Add(findings.RestartCost(c.ClientID)...)
		} else if c.IsFranzGo() {
			explainFranzGo(d, c, p.facts.Clients.At)
		}
	}
	p.shown.Restarts = slices.Compact(p.shown.Restarts)
	if !ret.Markers && ret.KeepsOffsets() && planrecord.HidesAnyEpochs(ret) { // the markers of the handover are copied as transactions
		d.requireTransactionalIDs()
	}
}

// checkWayToKafka blocks if the hook cannot move the addresses. It also blocks if only a hook implies that clients move,
// and topics that stay keep them here, or they use this cluster's own addresses, which the hook does not touch.
func checkWayToKafka(p *planning) {
	d, clients := p.draft, p.facts.Clients
	var ids []string
	for _, c := range clients.Connected {
		if c.MayUse(func(name string) bool { return d.Return.Topic(name) != nil }) {
			ids = append(ids, c.ClientID)
		}
	}
	stay := whyClientsStay(clients)
	if stay != "" {
		d.Notes.Add(warning("clients-stay", "%s.", stay))
	} else {
		d.Notes.AddFor(blocker("copies-in-use", "The cutover would send all clients to Kafka, "+
			"although they have written to topics that it has deleted. Return these too, or delete them here"), clients.CopiesInUse...)
	}
	switch {
	case clients.AreSentOn && stay == "":
	case p.request.MoveClients || p.shown.Resumes:
		d.Notes.AddFor(note.After.Of("move-addresses").Asks("Nothing sends clients to Kafka. "+
			"When it is ready, lead this cluster's addresses there, or restart these"), ids...)
	case stay != "":
		d.Notes.AddFor(blocker("no-way-to-kafka", "%s. Return or delete those topics, "+
			"or pass --move-clients and move the clients yourself, or stop these", stay), ids...)
	default:
		d.Notes.AddFor(blocker("no-way-to-kafka",
			"The route hook cannot move clients that use this cluster's own addresses. Set mirror.route.addresses on "+
				"every node, or pass --move-clients and move those addresses yourself, or stop these"), ids...)
	}
	if clients.HasHook && len(p.request.To) > 0 { // the hook cannot tell the old brokers from the new ones
		d.Notes.Add(note.Before.Of("balancer").Asks("Point the load balancer's source backends at the new Kafka's brokers."))
	}
	if clients.HookFailure != nil {
		d.Notes.Add(blocker("source-side-down", "The addresses cannot move to Kafka: %s.", clients.HookFailure.Text))
	}
}

// whyClientsStay says how topics that are not returned keep running clients from Kafka, or returns "".
func whyClientsStay(c Clients) string {
	switch {
	case c.HookObstacle != "":
		return "The route hook will NOT move the broker addresses, because " + c.HookObstacle
	case c.AreSentOn && len(c.StayWritable) > 0:
		return "This cluster will NOT send its clients to Kafka, because these topics stay writable here: " +
			phrase.Names(c.StayWritable)
	}
	return ""
}

// explainFranzGo names a franz-go client that continues without a restart, but late or with repeats. A handover
// cannot prepare an idle producer, and a cooperative member keeps fetching from its old position until it has rejoined.
func explainFranzGo(d *Draft, c clientinfo.Client, now types.Millis) {
	var repeats int64
	for _, t := range d.Return.Topics {
		if !c.MayUse(func(name string) bool { return name == t.Name }) {
			continue
		}
		if c.ProducedAt > 0 && !planrecord.IsWriting(c, now) && planrecord.HidesEpochs(&t) {
			d.Notes.AddFor(findings.RestartStalled.Explains("An idle franz-go producer stands still for about 40 "+
				"seconds at its next write, until it accepts Kafka's leader epochs. "+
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
		d.Notes.AddFor(n, c.ClientID)
	}
}

// mayKeepOffsets reports a consumer of one of the sorted topics. Streams' restore consumer gets new positions with each task.
func mayKeepOffsets(c clientinfo.Client, topics []string) bool {
	reads := c.FetchedAt > 0 && c.MayUse(func(name string) bool { return planrecord.Has(topics, name) })
	return reads && !clientinfo.IsRestoreConsumer(c.ClientID)
}

const ownOffsets = "own-offsets"

// planShiftedClients names the consumers whose positions an append shifts, and the return cannot translate.
func planShiftedClients(p *planning) {
	var topics, ids []string
	for _, t := range p.topics {
		if !isShifted(*t.plan) {
			continue
		}
		for _, c := range p.facts.Clients.Connected {
			if mayKeepOffsets(c, []string{t.Name}) && (!c.Member || len(t.readers) == 0) {
				topics, ids = append(topics, t.Name), append(ids, c.ClientID)
			}
		}
	}
	p.draft.Notes.AddFor(warning(ownOffsets, "The offsets of %s shift, so a consumer that keeps its own will repeat "+
		"records. These may read there without committing", phrase.Names(slices.Compact(topics))).
		Asks("--rebuild avoids that."), ids...)
}

// isShifted reports whether an append gives records of the topic higher offsets.
func isShifted(t meta.ReturnTopic) bool {
	return !t.Renumber && slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Map.Shift() > 0 })
}

// planRenumberedClients names the applications that a return's renumbering affects.
func planRenumberedClients(p *planning) {
	d, topics := p.draft, planrecord.Renumbered(p.draft.Return)
	if len(topics) == 0 {
		return
	}
	var ungrouped []string
	for _, c := range p.facts.Clients.Connected {
		if mayKeepOffsets(c, topics) && !c.Member {
			ungrouped = append(ungrouped, c.ClientID+" at "+c.Host)
		}
	}
	others := len(d.Return.Notes)
	readers := d.AdviseRenumbered(p.facts.Groups.Translated(d.Return), ungrouped, p.facts.Clients.TwoPhase.Items)
	d.Notes.Add(findings.Renumbered.For(d.Return.Notes[others:]...)...)
	d.Notes.AddFor(noteStopGroups.Explains("Consumers of renumbered topics cannot move while they run. "+
		"Stop these groups for the cutover, and RESTART them at Kafka"), readers...)
}

// AdviseRenumbered says what applications must do before they start at Kafka, and returns the groups that must stop.
// The plan keeps the advice for its result.
func (d *Draft) AdviseRenumbered(offsets []meta.RestoredOffset, ungrouped, flink []string) (readers []string) {
	topics := planrecord.Renumbered(d.Return)
	if len(topics) == 0 {
		return nil
	}
	var advice note.List
	readers, streams := planrecord.RenumberedReaders(d.Return, offsets)
	advice.AddFor(note.Plain("The committed records get NEW OFFSETS, and groups' offsets are translated. "+
		"Afterwards, translate any stored outside Kafka with `tidemark mirror translate %s TOPIC:PARTITION:OFFSET`, "+
		"and delete Kafka Streams state built from", d.Mirror.Name), topics...)
	advice.AddFor(note.Plain("DELETE the local state (state.dir) of these Kafka Streams applications on every "+
		"instance, before they start at Kafka"), streams...)
	advice.AddFor(note.Plain("These consumers have no group. "+
		"Stop them before the cutover, and translate any offsets that they store"), ungrouped...)
	advice.AddFor(note.Plain("A Flink savepoint has the old offsets. If these jobs read renumbered topics, "+
		"give their Kafka sources a new uid, and start them from the committed offsets"), flink...)
	findings.Record(d.Return, findings.Renumbered, advice.Messages()...)
	return readers
}
