package takeover

import (
	"slices"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// action is something that can happen next. It reports false if it cannot. The index is a replica's.
type action struct {
	name                string
	isFault, perReplica bool
	do                  func(w *world, i int) bool
}

var actions = []action{
	{name: "the guest reads the metadata", do: (*world).observe},
	{name: "the guest reads stale metadata", do: (*world).observeFrozen},
	{name: "the guest takes a step", do: func(w *world, _ int) bool { return w.step(true) }},
	{name: "the guest gets its orders", do: (*world).getOrders},
	{name: "the guest reports", do: (*world).report},
	{name: "the guest is unfenced", do: func(w *world, _ int) bool { return !w.isUnregistered && w.unfence(Guest) }},
	{name: "the standby stores the proof", do: (*world).storeProof},
	{name: "the standby finishes", do: func(w *world, _ int) bool {
		return w.order.Goal == HandBack && w.isKafkaLeading() &&
			w.unregister(0)
	}},
	{name: "the standby restores the assignment", perReplica: true, do: (*world).restore},
	{name: "a replica reads the metadata", perReplica: true, do: (*world).learn},
	{name: "a replica fetches", perReplica: true, do: (*world).fetch},
	{name: "a replica gets its response", perReplica: true, do: (*world).deliver},
	{name: "a late fetch arrives", perReplica: true, do: (*world).arriveLate},
	{name: "a broker starts", perReplica: true, do: func(w *world, i int) bool { return w.unfence(idOf(i)) }},

	{name: "the guest dies", isFault: true, do: (*world).killGuest},
	{name: "the guest is fenced and keeps running", isFault: true, do: (*world).fenceGuest},
	{name: "the guest misses the controller's response", isFault: true, do: (*world).missConfirmation},
	{name: "a broker's metadata freezes", isFault: true, do: (*world).freeze},
	{name: "the standby unregisters the guest", isFault: true, do: (*world).unregister},
	{name: "a broker stops", isFault: true, perReplica: true, do: (*world).stop},
	{name: "a replica is elected", isFault: true, perReplica: true, do: (*world).elect},
	{name: "a fetch times out", isFault: true, perReplica: true, do: (*world).timeOut},
	{name: "a client writes to Kafka", isFault: true, perReplica: true, do: (*world).interfere},
}

func (w *world) observe(int) bool {
	w.guest.Observe(w.metadata())
	w.hasStepped = false
	return !w.isUnregistered
}

func (w *world) freeze(int) bool {
	isFree := w.frozen == nil && !w.isUnregistered
	w.frozen = new(w.metadata())
	return isFree
}

func (w *world) observeFrozen(int) bool {
	if w.frozen == nil {
		return false
	}
	w.guest.Observe(*w.frozen)
	w.frozen, w.hasStepped = nil, false
	return true
}

func (w *world) missConfirmation(int) bool { return w.guest.Next().Action == SetISR && w.step(false) }

func (w *world) step(isConfirmed bool) bool {
	if w.hasStepped || w.isFenced(Guest) {
		return false
	}
	step, seen, k := w.guest.Next(), w.guest.State, w.kafka
	switch {
	case step.Action == Wait:
		return false
	case step.Action == Assign && !k.IsReassigning():
		k = k.Reassign(step.Brokers)
	case step.Action == Raise && !k.IsReassigning():
		k = k.Reassign(append(slices.Clone(seen.Replicas), Spare))
	case step.Action == Cancel:
		k = k.Cancel()
	case step.Action == Elect:
		k = k.Elect(k.Replicas[0], false)
	case step.Action == Join && !slices.Contains(k.ISR, Guest):
		k, _ = k.AlterPartition(seen.Leader, seen.Epoch, append(slices.Clone(k.ISR), Guest))
	case step.Action == SetISR:
		var isAccepted bool
		k, isAccepted = k.AlterPartition(Guest, seen.Epoch, step.Brokers)
		if isAccepted && isConfirmed {
			w.guest.Confirm(seen.Epoch, step.Brokers)
		}
	}
	w.kafka, w.hasStepped = k, true
	return true
}

func (w *world) getOrders(int) bool {
	w.guest.Order = w.order
	return !w.isUnregistered
}

// report lets the standby abort a halted return, get a proof, or commit. Its log is fenced from the start.
func (w *world) report(int) bool {
	final := types.Offset(len(w.records))
	switch {
	case w.isUnregistered || w.guest.State.Replicas == nil:
		return false
	case w.guest.Next().Obstacle.Halt != "" && w.order.Goal != HandBack:
		if !w.hasInterfered {
			w.violation = needlessHalt
		}
		w.unregister(0)
	case w.order.Goal == Take && !w.reported.Exists():
		w.reported = w.guest.Proof()
	case w.order.Goal == Feed && w.guest.Copied() == final && w.guest.LeadsAlone():
		w.order.Goal, w.order.Final = HandBack, final
	}
	return true
}

func (w *world) storeProof(int) bool {
	if !w.reported.Exists() {
		return false
	}
	w.order.Goal, w.order.Proof, w.reported = Feed, w.reported, Proof{}
	return true
}

// unregister begins an abort, or the standby's own hand-back after the commit.
func (w *world) unregister(int) bool {
	wasRegistered := !w.isUnregistered
	w.kafka, w.guest, w.hasStepped, w.frozen, w.reported = w.kafka.Fence(Guest), Partition{}, true, nil, Proof{}
	w.isUnregistered, w.isAborted = true, w.order.Goal != HandBack
	return wasRegistered
}

func (w *world) restore(i int) bool {
	switch k := w.kafka; {
	case !w.isUnregistered:
		return false
	case k.Leader == types.NoBroker:
		w.kafka = k.Elect(idOf(i), true)
	case len(k.Adding) > 0:
		w.kafka = k.Cancel()
	case !k.IsReassigning():
		w.kafka = k.Reassign(Real(k.Replicas))
	}
	return true
}

func (w *world) fenceGuest(int) bool {
	wasFenced := w.isFenced(Guest)
	w.kafka = w.kafka.Fence(Guest)
	return !wasFenced
}

func (w *world) killGuest(int) bool {
	w.fenceGuest(0)
	w.startGuest()
	return !w.isUnregistered
}

func (w *world) unfence(id types.BrokerID) bool {
	if !w.isFenced(id) {
		return false
	}
	w.kafka = w.kafka.Unfence(id)
	return true
}

func (w *world) stop(i int) bool {
	wasRunning, b := !w.isFenced(idOf(i)), &w.brokers[i]
	w.kafka = w.kafka.Fence(idOf(i))
	b.response, b.leader, b.epoch = response{}, types.NoBroker, types.NoLeaderEpoch
	b.connection++
	b.restarts++
	w.ownGuest().Forget(idOf(i))
	return wasRunning
}

func (w *world) elect(i int) bool {
	before := w.kafka.Epoch
	w.kafka = w.kafka.Elect(idOf(i), false)
	return w.kafka.Epoch != before
}

// interfere also reaches a leader that does not know of its replacement.
func (w *world) interfere(i int) bool {
	if w.brokers[i].leader != idOf(i) || w.isAborted || w.order.Goal == HandBack {
		return false
	}
	write(w.ownLog(i), w.brokers[i].epoch, unsaved)
	w.hasInterfered = true
	return true
}

// learn drops the response to a fetch of an earlier leader epoch, as Kafka does.
func (w *world) learn(i int) bool {
	b := &w.brokers[i]
	if w.isFenced(idOf(i)) || b.epoch == w.kafka.Epoch {
		return false
	}
	b.leader, b.epoch, b.response = w.kafka.Leader, w.kafka.Epoch, response{}
	if b.leader == idOf(i) {
		w.ownLog(i).BecomeLeader(b.epoch)
	}
	return true
}

func (w *world) request(i int) Fetch {
	b := &w.brokers[i]
	r := replica.Request{Offset: b.log.End, LastEpoch: b.log.LastEpoch(), LeaderEpoch: b.epoch}
	return Fetch{Request: r, Broker: idOf(i), BrokerEpoch: b.restarts, Connection: b.connection}
}

func (w *world) fetch(i int) bool {
	b := &w.brokers[i]
	switch {
	case b.leader == types.NoBroker || b.leader == idOf(i) || b.response.verdict != Hold:
		return false
	case b.leader == Guest:
		b.response = w.respond(w.request(i))
		return true
	}
	leader := w.brokers[b.leader-1]
	if leader.leader != b.leader || leader.epoch != b.epoch {
		return false
	}
	w.ownLog(i).Follow(leader.log)
	if !slices.Contains(w.kafka.ISR, idOf(i)) {
		w.kafka, _ = w.kafka.AlterPartition(b.leader, b.epoch, append(slices.Clone(w.kafka.ISR), idOf(i)))
	}
	return true
}

// respond is the guest's server, which serves one record at a time.
func (w *world) respond(f Fetch) response {
	verdict, diverging := w.ownGuest().Respond(f)
	if verdict != Serve {
		return response{verdict: verdict, diverging: diverging}
	}
	log := replica.Log{LogEnd: types.Offset(len(w.records))}
	for _, b := range w.records[:2] {
		_, _ = log.History.Assign(b.Epoch, b.Base) // the epochs rise
	}
	switch answer := replica.AnswerRequest(&log, w.guest.State.Epoch, f.Request); {
	case answer.Kind == replica.AnswerDiverging:
		return response{verdict: Truncate, diverging: answer.Diverging}
	case answer.Kind == replica.AnswerData && f.Offset < log.LogEnd:
		return response{verdict: Serve, offset: f.Offset}
	}
	return response{}
}

func (w *world) deliver(i int) bool {
	r, before := w.brokers[i].response, w.brokers[i].log.Batches
	w.brokers[i].response = response{}
	switch r.verdict {
	case Hold:
		return false
	case Serve:
		w.ownLog(i).Append(w.records[r.offset])
	case Truncate:
		w.ownLog(i).Truncate(r.diverging.Epoch, r.diverging.End)
		w.hasCut = true
		w.isCutAfterRestart = w.isCutAfterRestart || w.order.Goal == HandBack && w.brokers[i].restarts > 0
		if holds(before[w.brokers[i].log.End:], unsaved) {
			w.violation = unsavedIsCut
		}
	}
	return true
}

// timeOut closes a replica's connection. Either the response is lost, or the request is still on its way.
func (w *world) timeOut(i int) bool {
	b := &w.brokers[i]
	if b.leader != Guest || b.late.Connection != 0 {
		return false
	}
	if b.response.verdict == Hold {
		b.late = w.request(i)
	}
	b.response = response{}
	b.connection++
	return true
}

func (w *world) arriveLate(i int) bool {
	late := w.brokers[i].late
	if late.Connection == 0 {
		return false
	}
	w.brokers[i].late = Fetch{}
	w.respond(late)
	return true
}

// hurry does at once what takes time only in a slow scenario.
func (w *world) hurry() {
	for i := range w.replicas {
		w.deliver(i)
		w.learn(i)
	}
	w.storeProof(0)
}
