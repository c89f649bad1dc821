package driving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// A handover takes running clients along. It has two steps, both before the fence, and package
// broker/clients/handover carries them out on each node: clients forget the leader epochs that Kafka's
// cannot pass, if there are any, and then group memberships end.

const (
	// refreshMs is the least time that clients get to request metadata again.
	refreshMs = types.Millis(3000)
	// rejoinMs is longer than the default heartbeat interval of both group protocols.
	rejoinMs = types.Millis(7000)
	// departureMs is how long the copy rests while the last members leave.
	departureMs   = types.Millis(2000)
	departurePoll = 50 * time.Millisecond
	// HoldMs is the time that an operator has to move the addresses.
	HoldMs = types.Millis(10 * 60_000)
)

// handOver returns the change that begins the handover's next step. If there is none, d.awaited
// says what it waits for, and is nil once the clients are ready.
func (d *returnDriver) handOver(ctx context.Context, groups tasks.GroupSet) (next running.Change, err error) {
	now := d.Env.Node.Now()
	if d.mustRepeatHandover() {
		return running.CancelHandover, nil
	}
	d.awaited, err = d.checkHandover(ctx, groups)
	if d.awaited != nil || err != nil {
		return nil, err
	}
	if d.Ret.HandoverAt == 0 {
		return func(r *meta.Return) { r.HandoverAt = now }, nil
	}
	if d.Ret.ReleasedAt > 0 { // the fence is next, and awaitDeparture waits for the members here
		d.awaited = idleAtKafka(groups)
		if d.awaited == nil {
			d.awaited = d.Routes.CheckTarget(ctx, d.Mirror, tasks.TopicsOf(d.Parts))
		}
		return nil, nil
	}
	// Kafka comes first: consumers here keep working while its groups are not free.
	if err := d.removed.once(ctx, groups.Occupied, now, func(g source.GroupListing) error {
		return d.Kafka.RemoveMembers(ctx, g)
	}); err != nil {
		return nil, err
	}
	found, err := d.Run(ctx, tasks.Prepare, nil)
	if err != nil {
		return nil, err
	}
	connected := clientinfo.Merge(found.Clients)
	awaited := awaitedConsumers(found, connected, d.Ret, now)
	if planrecord.HasFranzGoWriter(connected, d.Ret, now) {
		d.hasFranzGo = true // it is not listed while it reconnects
	}
	if d.preparedAt == 0 {
		d.preparedAt = d.Env.Node.Now()
		d.rollCall.since = d.preparedAt
	}
	switch {
	case len(awaited) > 0:
		d.awaited = fmt.Errorf("these consumers must fetch again from each broker that they have read from, or be restarted or stopped: %s",
			phrase.Names(awaited))
	case len(groups.Occupied) > 0:
		d.awaited = idleAtKafka(groups)
	case d.removed.mayRejoin(now):
		d.awaited = errors.New("members that were removed at Kafka would rejoin now if they were still running")
	case now-d.preparedAt < refreshMs && planrecord.HidesAnyEpochs(d.Ret):
		d.awaited = errors.New("clients are refreshing their metadata")
	case d.hasFranzGo && now-d.Ret.HandoverAt < clientinfo.FranzGoRewindMs:
		d.awaited = errors.New("franz-go producers keep writing, and take half a minute to accept Kafka's lower leader epochs")
	default:
		if silent := d.rollCall.missing(groups.Moving, now); len(silent) > 0 {
			d.awaited = fmt.Errorf("consumers keep reading until each member of these groups has sent a heartbeat, "+
				"or has reached its session.timeout.ms because it was stopped: %s", phrase.Names(silent))
			return nil, nil
		}
		return func(r *meta.Return) {
			r.ReleasedAt = d.Env.Node.Now()
			if len(groups.ActiveHere) > 0 {
				r.ReleasedAt += leaveNotice(r.ReleasedAt - d.roundBegan)
			}
			recordRestarts(r, connected, found, now)
		}, nil
	}
	return nil, nil
}

// checkHandover returns what the operator must change before the handover can continue.
func (d *returnDriver) checkHandover(ctx context.Context, groups tasks.GroupSet) (waiting, err error) {
	waiting = cmp.Or(checkReadersStopped(d.Ret, groups), d.awaitRetries())
	mayReissueIDs := d.Ret.ClusterID != d.Mirror.SourceClusterID && !returnway.Of(d.Ret).KeepsBatches
	if waiting == nil && d.Ret.ReleasedAt == 0 && mayReissueIDs {
		waiting, err = d.checkProducerIDs(ctx)
	}
	if waiting == nil && err == nil {
		waiting, err = d.checkKeptCopies(ctx)
	}
	if waiting == nil && err == nil && d.Ret.HandoverAt == 0 {
		waiting = d.Routes.CheckTarget(ctx, d.Mirror, tasks.TopicsOf(d.Parts))
	}
	return waiting, err
}

// leaveNotice lets members read during the round and the checks that still precede the fence.
func leaveNotice(lastRound types.Millis) types.Millis {
	const checksMs = 1000
	return min(max(lastRound+checksMs, clientinfo.LeaveNoticeMs), clientinfo.LongestLeaveNoticeMs)
}

func idleAtKafka(groups tasks.GroupSet) error {
	return tasks.GroupSet{Groups: planrecord.Groups{ActiveAtKafka: groups.ActiveAtKafka}}.Idle()
}

// awaitDeparture waits briefly for the last member to leave, and sets d.awaited if one stays. Those that have left
// cannot read meanwhile, so it sends no request to Kafka.
func (d *returnDriver) awaitDeparture(ctx context.Context) (groupNames []string, err error) {
	giveUpAt := max(d.Ret.ReleasedAt, d.Env.Node.Now()) + departureMs
	for {
		groups, err := d.Leaders.LocalGroups(ctx, d.Mirror, tasks.TopicsOf(d.Parts))
		if err != nil || len(groups.ActiveHere) == 0 {
			d.awaited = nil
			return groups.Names, err
		}
		d.awaited = fmt.Errorf("members of these groups have yet to leave, so stop any that hang: %s",
			phrase.Names(groups.ActiveHere))
		if d.Env.Node.Now() >= giveUpAt || !host.Sleep(ctx, departurePoll) {
			return groups.Names, ctx.Err()
		}
	}
}

// rollCall finds the members that have stopped without leaving their group, as Kafka Streams and a crashed consumer do.
// Only its session's end removes such a member, and no group that is released meanwhile could read.
type rollCall struct {
	since   types.Millis
	repeats int
}

// rollCallRepeats keeps a member with a long heartbeat interval from delaying the handover forever.
const rollCallRepeats = 3

// missing names the groups with a member that has been silent since the roll call began. One that has taken long is
// repeated, because a member that has responded early may have stopped since.
func (r *rollCall) missing(groups []planrecord.LocalGroup, now types.Millis) (names []string) {
	took := max(now-r.since, 0)
	for _, g := range groups {
		if g.SilentMs > took {
			names = append(names, g.Name)
		}
	}
	if len(names) > 0 || took <= rejoinMs || r.repeats == rollCallRepeats {
		return names
	}
	r.since = now
	r.repeats++
	return r.missing(groups, now)
}

// removals holds when the members of each group were removed at Kafka.
type removals map[string]types.Millis

// once removes a group's members only the first time. Members that come back are running, and
// the handover must wait for the operator to stop them.
func (r *removals) once(
	ctx context.Context, occupied []source.GroupListing, now types.Millis, remove func(source.GroupListing) error,
) error {
	if *r == nil {
		*r = removals{}
	}
	pending := slices.DeleteFunc(slices.Clone(occupied), func(g source.GroupListing) bool {
		_, done := (*r)[g.ID]
		return done
	})
	var mu sync.Mutex // guards r
	return source.Overlap(ctx, len(pending), source.RequestsAtOnce, func(i int) error {
		if err := remove(pending[i]); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		(*r)[pending[i].ID] = now
		return nil
	})
}

// mayRejoin reports whether a running member may not have noticed its removal yet.
func (r *removals) mayRejoin(now types.Millis) bool {
	for _, at := range *r {
		if now-at < rejoinMs {
			return true
		}
	}
	return false
}

// awaitedConsumers names the unprepared consumers that could lose their position at Kafka.
func awaitedConsumers(found tasks.Report, connected []clients.Client, ret *meta.Return, now types.Millis) (ids []string) {
	for _, c := range found.Unprepared {
		whole := c
		i, isConnected := slices.BinarySearchFunc(connected, c, clientinfo.Compare)
		if isConnected {
			whole = connected[i]
		}
		// A silent connection may be a leftover, unless its client has stopped fetching altogether.
		isAwaited := now-c.FetchedAt < planrecord.SilentMs || isConnected && planrecord.IsPaused(whole, now)
		switch {
		case !c.IsJava() || clientinfo.IsRestoreConsumer(c.ClientID):
		case !rejoins(whole, found): // it keeps the position of a partition that it has paused
			isAwaited = isAwaited || whole.Member || c.FetchedAt >= ret.HandoverAt
		case now-ret.HandoverAt >= planrecord.SilentMs && planrecord.RestartReason(whole, ret, now) == "":
			isAwaited = false // it has had time to refresh its metadata, and a backlog can delay its next fetch by minutes
		}
		if isAwaited {
			ids = append(ids, c.ClientID)
		}
	}
	return ids
}

// rejoins reports whether a Java client consists only of members that the handover releases, and that get new positions
// when they rejoin. Each fetches from a broker on one connection, so a further one is another consumer's with the same id.
func rejoins(c clients.Client, found tasks.Report) bool {
	return c.Member && found.Members[c.Key()] >= found.Fetchers[c.Key()]
}

// departure is how prepared clients get to Kafka.
type departure struct {
	// route is nil if no hook has run.
	route *status.Route
	// listener is set if mirror.route.listener sends them on without a time limit.
	listener bool
}

// moveAddresses sends prepared clients to Kafka.
//
// The cut comes this late so that every write before the fence has had its response. Kafka would
// not recognize a retry of one.
func (d *returnDriver) moveAddresses(ctx context.Context) departure {
	if d.Ret.HandoverAt == 0 {
		return departure{}
	}
	if err := d.Routes.Cut(ctx, d.Mirror.Name, tasks.TopicsOf(d.Parts)); err != nil {
		d.Env.Logger.Warn("cannot cut the broker addresses; moving them anyway", "mirror", d.Mirror.Name, "err", err)
	}
	return departure{route: d.Routes.Move(ctx, d.Mirror.Name), listener: d.Env.Config.Route.Listener != ""}
}

// noteMove records a hook's outcome. The hook does not move this cluster's own addresses, so the
// handover continues for a while unless a listener takes over from it.
func noteMove(r *meta.Return, moved departure) {
	if moved.route != nil {
		findings.Record(r, findings.Routed, moved.route.Message)
	}
	sentOn := moved.listener && moved.route != nil && moved.route.State == meta.RouteDone
	if r.HandoverAt > 0 && !sentOn {
		r.HeldUntil = r.OpenedAt + HoldMs
	}
}

// recordRestarts names the clients that will not continue at Kafka. Some may have connected since the preview.
// A Java group member gets new positions when it rejoins, and Streams' restore consumer with each task.
func recordRestarts(r *meta.Return, connected []clients.Client, found tasks.Report, now types.Millis) {
	var ids []string
	unpreparable := clientinfo.Merge(found.Unpreparable)
	for _, c := range connected {
		_, isUnprepared := slices.BinarySearchFunc(unpreparable, c, clientinfo.Compare)
		getsNewPositions := c.IsJava() && (rejoins(c, found) || clientinfo.IsRestoreConsumer(c.ClientID))
		if planrecord.RestartReason(c, r, now) != "" || isUnprepared && !getsNewPositions {
			ids = append(ids, c.ClientID)
		}
	}
	if len(ids) > 0 {
		findings.Record(r, findings.Restart.About(ids...))
	}
}

// checkReadersStopped fails while an application runs whose positions or local state will not fit at Kafka.
func checkReadersStopped(ret *meta.Return, groups tasks.GroupSet) error {
	readers, _ := planrecord.RenumberedReaders(ret, groups.Translated(ret))
	running := slices.DeleteFunc(readers, func(name string) bool { return !planrecord.Has(groups.ActiveHere, name) })
	if len(running) == 0 {
		return nil
	}
	return fmt.Errorf("stop the consumers of these groups on Tidemark, because their topics are renumbered: %s",
		phrase.Names(running))
}
