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
)

// Resume previews taking running clients along in a return that is in progress. shown describes that return.
// Only the facts about groups and clients are needed.
func Resume(f *Facts, r returnapi.ReturnRequest, ret *meta.Return, shown returnapi.ReturnPlan) Result {
	p := newPlanning(f, r, ret)
	p.Shown = shown
	explainMemberships(p)
	planClients(p)
	return p.result()
}

func explainMemberships(p *Planning) {
	p.Draft.Notes.AddFor(Detail("memberships", "The cutover ends the memberships of these groups, "+
		"whose consumers rejoin at Kafka with their committed offsets"), p.Facts.Groups.ActiveHere...)
	p.Draft.Notes.AddFor(Warning("members-removed", "The cutover REMOVES the members that Kafka lists for these groups. "+
		"Stop any that still run there, or they read the copied records again"), p.Facts.Groups.ActiveAtKafka...)
}

// warnOfTwoPhase names the jobs that must be stopped with a savepoint.
func warnOfTwoPhase(p *Planning) {
	d, clients := p.Draft, p.Facts.Clients
	if failure := clients.TwoPhase.Failure; failure != nil {
		d.Notes.Add(Warning("flink-unknown",
			"Cannot list this cluster's transactional ids, so Flink jobs may be overlooked: %s. "+
				"The plan therefore delivers no unmirrored records by default.", failure.Text))
	}
	d.Notes.AddFor(noteTwoPhase, clients.TwoPhase.Items...)
}

// planClients states what becomes of the connected clients.
func planClients(p *Planning) {
	d, ret := p.Draft, p.Draft.Return
	p.Shown.MoveClients = ret.MoveClients
	if !ret.MoveClients {
		d.Notes.Add(noteClients.About(p.Facts.Groups.ActiveHere...))
		return
	}
	d.Notes.Add(noteHandover)
	checkWayToKafka(p)
	for _, c := range p.Facts.Clients.Connected {
		reason := planrecord.RestartReason(c, ret, p.Facts.Clients.At)
		if !p.Facts.IsSource() && planrecord.HasOldProducerID(c, ret) {
			reason = planrecord.RestartProducerID
		}
		if reason != "" {
			restart := returnapi.ClientRestart{ClientID: c.ClientID, Host: c.Host, Software: c.Software, Reason: reason}
			p.Shown.Restarts = append(p.Shown.Restarts, restart)
			d.Notes.AddFor(restartNotes[reason], c.ClientID)
			d.Notes.Add(findings.RestartCost(c.ClientID)...)
		} else if c.IsFranzGo() {
			explainFranzGo(d, c, p.Facts.Clients.At)
		}
	}
	p.Shown.Restarts = slices.Compact(p.Shown.Restarts)
	if !ret.Markers && ret.KeepsOffsets() && planrecord.HidesAnyEpochs(ret) { // the markers of the handover are copied as transactions
		d.RequireTransactionalIDs()
	}
}

// checkWayToKafka blocks if the hook cannot move the addresses. It also blocks if only a hook implies that clients move,
// and topics that stay keep them here, or they use this cluster's own addresses, which the hook does not touch.
func checkWayToKafka(p *Planning) {
	d, clients := p.Draft, p.Facts.Clients
	var ids []string
	for _, c := range clients.Connected {
		if c.MayUse(func(name string) bool { return d.Return.Topic(name) != nil }) {
			ids = append(ids, c.ClientID)
		}
	}
	stay := whyClientsStay(clients)
	if stay != "" {
		d.Notes.Add(Warning("clients-stay", "%s.", stay))
	}
	if willRunHook := clients.HasHook && clients.HookObstacle == ""; willRunHook || stay == "" {
		d.Notes.AddFor(Blocker("copies-in-use", "The cutover would send all clients to Kafka, "+
			"although they have written to topics that it has deleted. Return these too, or delete them here"), clients.CopiesInUse...)
	}
	switch {
	case clients.AreSentOn && stay == "":
	case p.Request.MoveClients || p.Shown.Resumes:
		d.Notes.AddFor(note.After.Of("move-addresses").Asks("Nothing sends clients to Kafka. "+
			"When it is ready, lead this cluster's addresses there, or restart these"), ids...)
	case stay != "":
		d.Notes.AddFor(Blocker("no-way-to-kafka", "%s. Return or delete those topics, "+
			"or pass --move-clients and move the clients yourself, or stop these", stay), ids...)
	default:
		d.Notes.AddFor(Blocker("no-way-to-kafka",
			"The route hook cannot move clients that use this cluster's own addresses. Set mirror.route.addresses on "+
				"every node, or pass --move-clients and move those addresses yourself, or stop these"), ids...)
	}
	switch {
	case !clients.HasHook || p.Facts.IsSource() || p.Facts.Early:
	case clients.HaveLeftSource: // the hook cannot tell the old brokers from the new ones
		d.Notes.Add(note.Before.Of("balancer").Asks("Point the load balancer's source backends at the new Kafka's brokers."))
	default: // clients may still use those backends
		d.Notes.Add(note.Before.Of("balancer").Asks("Move the clients' addresses here. Only then point the load balancer's "+
			"source backends at the new Kafka's brokers.", "tidemark mirror route "+p.Facts.Mirror.Name+" --to standby"))
	}
	if clients.LacksAddresses && !p.Facts.IsSource() {
		d.Notes.Add(Blocker("no-addresses", "Set mirror.route.addresses on every node. "+
			"Nothing else can show that the route hook leads the clients to the new Kafka, and not to the old one."))
	}
	if clients.HookFailure != nil {
		d.Notes.Add(Blocker("source-side-down", "The addresses cannot move to Kafka: %s.", clients.HookFailure.Text))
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

// explainFranzGo names an idle franz-go producer, which a handover cannot prepare. It continues without a restart, but late.
func explainFranzGo(d *Draft, c clientinfo.Client, now types.Millis) {
	isHidden := func(name string) bool {
		return d.Return.Topic(name) != nil && planrecord.HidesEpochs(d.Return.Topic(name))
	}
	if c.ProducedAt > 0 && !planrecord.IsWriting(c, now) && planrecord.HidesAnyEpochs(d.Return) && c.MayUse(isHidden) {
		d.Notes.AddFor(findings.RestartStalled.Explains("An idle franz-go producer stands still for about 40 "+
			"seconds at its next write, until it accepts Kafka's leader epochs. "+
			"To avoid that, restart these at Kafka"), c.ClientID)
	}
}
