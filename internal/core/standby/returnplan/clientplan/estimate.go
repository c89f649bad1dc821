package clientplan

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

const (
	// A smaller backlog needs no measurement of the speed or of the write rate. One that is being outrun is not small for long.
	measuredBytes   = 16 << 20
	measuredSeconds = 5
	// passes is how often an operation goes through the topics and groups as its planning does: to plan again,
	// to prepare, to cut over and to check the result.
	passes = 4
	// handoverMs is the usual time to prepare running clients.
	handoverMs = 15_000
	// slowSeconds is the time from which renumbering is offered, if that is several times as fast.
	slowSeconds = 15 * 60
	// slowRebuildMs is the estimate from which a preview offers a truncation.
	slowRebuildMs = 3 * 60_000
)

const renumberingPrice = "but it changes the offsets, so the topic's consumers must stop and delete their state"

// estimate is how long an operation takes.
type estimate struct {
	ms      types.Millis
	endless bool
}

func (e estimate) describeTime() string {
	if e.endless {
		return "With equal offsets, the copy would never catch up with the applications."
	}
	return fmt.Sprintf("With equal offsets, the copy would take about %s.", returnplan.ClockTime((e.ms+30_000)/60_000*60_000))
}

// timed is a partition, with its loads as planned and if it were renumbered.
type timed struct {
	types.TopicPartition
	planned, renumbered writeback.Load
}

// timer estimates the time of a return or a restore.
type timer struct {
	draft *returnplan.Draft
	link  writeback.Link
	parts []timed
}

// newTimer also decides whether the plan sends requests without waiting for each response. It asks for the speed only
// if the backlogs are large.
func newTimer(d *returnplan.Draft, logs map[types.TopicPartition]outcome.Log) *timer {
	var question returnplan.LinkQuestion
	var bytes, largest int64
	for _, log := range logs {
		bytes += log.Bytes
		largest = max(largest, log.Bytes)
	}
	if bytes >= measuredBytes {
		question.Connections = min(writeback.Lanes, int(bytes/largest))
	}
	ret, link := d.Return, returnplan.Ask(d, d.Known.Links, question)
	ret.Pipelined = ret.Markers
	if link.Failure != nil {
		d.Notes.Add(returnplan.Warning("estimate",
			"The estimated time assumes a fast network, because its speed could not be measured: %s.", link.Failure.Text))
	}
	return &timer{draft: d, link: writeback.Link{
		RoundTrip: link.RoundTrip, BytesPerSecond: link.BytesPerSecond, Markers: ret.Markers, Direct: ret.Direct,
		Pipelined: ret.Pipelined,
	}}
}

// TimeRestore adds a restore's time to the facts of its difference. Only staging shows its transactions and gaps.
func TimeRestore(d *returnplan.Draft, facts *outcome.Facts) {
	tm := newTimer(d, facts.Logs)
	for _, t := range d.Return.Topics {
		for n := range t.Partitions {
			log := facts.Logs[types.TopicPartition{Topic: t.Name, Partition: int32(n)}]
			part := tm.add(&t, n, writeback.Forecast{Work: writeback.Work{Bytes: log.Bytes}})
			part.planned.Backlog += tm.link.Pad(log.Fillers)
		}
	}
	e := tm.estimate()
	facts.Ms, facts.Endless = e.ms, e.endless
}

func (tm *timer) add(t *meta.ReturnTopic, n int, f writeback.Forecast) *timed {
	link, plan := tm.link, t.Partitions[n]
	part := timed{
		TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)},
		renumbered:     writeback.Load{Backlog: link.Transfer(f.Work.Bytes)},
	}
	switch padding := link.Pad(int64(max(0, plan.Trim-plan.Begin))); {
	case t.Renumber:
		part.planned = part.renumbered
	case plan.Sparse > 0:
		part.planned.Backlog = padding + link.CopySparse(f)
	default:
		part.planned.Backlog = padding + link.Copy(f.Work)
	}
	tm.parts = append(tm.parts, part)
	return &tm.parts[len(tm.parts)-1]
}

// addGrowth adds what the applications write during the copy.
func (tm *timer) addGrowth(growth returnplan.Growth) {
	if growth.Failure != nil {
		tm.draft.Notes.Add(returnplan.Warning("estimate",
			"The estimated time leaves out new writes, because they could not be measured: %s.", growth.Failure.Text))
	}
	for i := range tm.parts {
		part := &tm.parts[i]
		samples := growth.Samples[part.Topic]
		if int(part.Partition) >= len(samples) {
			continue
		}
		s := samples[part.Partition]
		part.renumbered.Growth = tm.link.Transfer(s.Work.Bytes) / s.Seconds
		part.planned.Growth = part.renumbered.Growth
		if !tm.draft.Return.Topic(part.Topic).Renumber {
			part.planned.Growth = tm.link.Copy(s.Work.Without(writeback.OfAnyRound)) / s.Seconds
		}
	}
}

func (tm *timer) seconds(parts []timed) (seconds float64, finishes bool) {
	loads := make([]writeback.Load, len(parts))
	for i, part := range parts {
		loads[i] = part.planned
	}
	return writeback.Seconds(loads, tm.draft.Nodes)
}

// estimate warns if the copy is too slow, and finds the topics whose renumbering would cure that.
func (tm *timer) estimate() estimate {
	d := tm.draft
	seconds, finishes := tm.seconds(tm.parts)
	e := estimate{ms: types.Millis((seconds+tm.link.Setup())*1000) + passes*d.Took, endless: !finishes}
	if d.Return.MoveClients {
		e.ms += handoverMs
	}
	if finishes && seconds < slowSeconds {
		return e
	}
	var topics []string
	parts := slices.Clone(tm.parts)
	for i, part := range parts {
		equal, dense := part.planned, part.renumbered
		isSlow := equal.Backlog > 60 && equal.Backlog > 4*dense.Backlog
		if isSlow || equal.Growth > 0.1 && equal.Growth > 4*dense.Growth {
			topics = append(topics, part.Topic)
			parts[i].planned = dense
		}
	}
	faster, ends := tm.seconds(parts)
	if ends && (!finishes || faster < seconds/2) {
		d.Notes.AddFor(returnplan.Warning(returnapi.TooSlow, "%s --renumber is faster, %s. It would help with",
			e.describeTime(), renumberingPrice), slices.Compact(topics)...)
	} else if !finishes {
		d.Notes.Add(returnplan.Warning(returnapi.TooSlow, "The applications write faster than this return can copy. "+
			"Slow them down, or raise socket.receive.buffer.bytes and socket.send.buffer.bytes at Kafka."))
	}
	return e
}

// Finish implements returnplan.Way.
func (w *way) Finish(p *returnplan.Planning) (ms types.Millis, endless bool) {
	planRenumberedClients(p)
	w.appendOffer = offerAppend(p)
	e := planDuration(p)
	return e.ms, e.endless
}

// planDuration chooses where a return uses filler records, and estimates its time.
func planDuration(p *returnplan.Planning) estimate {
	backlogs := map[types.TopicPartition]outcome.Log{}
	for _, t := range p.Topics {
		for n, s := range t.Surveys {
			backlogs[t.Partition(n)] = outcome.Log{Bytes: s.Backlog.Bytes}
		}
	}
	tm := newTimer(p.Draft, backlogs)
	for _, t := range p.Topics {
		forecasts := make([]writeback.Forecast, len(t.Surveys))
		for n, s := range t.Surveys {
			if s.Forecast != nil {
				forecasts[n] = *s.Forecast
			}
		}
		chooseFillerRecords(t, tm.link, forecasts)
		for n, f := range forecasts {
			part, s := tm.add(t.Plan, n, f), t.Surveys[n]
			if t.Plan.Deliver && (returnplan.HasTail(s) || len(t.Partitions[n].Tails) > 0) {
				delivery := writeback.Delivery(s.Backlog.Bytes, t.Compact) + tm.link.Transfer(t.DeliveredBytes(n))
				part.planned.Backlog += delivery
				part.renumbered.Backlog += delivery
			}
		}
	}
	if seconds, _ := tm.seconds(tm.parts); seconds > measuredSeconds {
		tm.addGrowth(returnplan.Ask(p.Draft, p.Facts.Known.Growth, returnplan.GrowthQuestion{}))
	}
	e := tm.estimate()
	e.ms += electionTime(p, tm.link)
	if ret := p.Draft.Return; ret.MoveClients && planrecord.HasFranzGoWriter(p.Facts.Clients.Connected, ret, p.Facts.Clients.At) {
		e.ms += clientinfo.FranzGoRewindMs
	}
	marked := findFirstMarkers(p)
	if !offerGuest(p, e, len(marked) > 0) {
		offerTruncation(p, tm, e)
	}
	return e
}

// findFirstMarkers warns of the topics that would get their first transaction markers, and returns them.
func findFirstMarkers(p *returnplan.Planning) (topics []string) {
	for _, t := range p.Topics {
		if writeback.GetsFirstMarkers(t.Plan, t.Surveys) {
			topics = append(topics, t.Name)
		}
	}
	p.Draft.Notes.AddFor(returnplan.Warning("first-markers", "Transaction markers fill the gaps of topics that have never had one: %s. "+
		"--renumber avoids that for", writeback.MarkerEffects), topics...)
	return topics
}

func chooseFillerRecords(t *returnplan.TopicDraft, link writeback.Link, forecasts []writeback.Forecast) {
	isSparse := slices.ContainsFunc(forecasts, func(f writeback.Forecast) bool { return f.Sparse > 0 || f.PlainSparse > 0 })
	if !isSparse || !t.Plan.Recreates() {
		return
	}
	question := returnplan.FillerQuestion{Topic: *t.Plan, Link: link, Forecasts: forecasts, IsPlain: writeback.IsPlain(t.Surveys)}
	for n, end := range returnplan.Ask(t.Whole.Draft, t.Whole.Facts.Known.Fillers, question) {
		t.Plan.Partitions[n].Sparse = end
		t.Plan.Partitions[n].PlainFillers = question.IsPlain && end > 0 && end == forecasts[n].PlainSparse
	}
	if writeback.HasFillerRecords(*t.Plan) {
		t.Add(returnplan.Detail("fillers", "Compacted offsets get placeholder records, "+
			"and the return changes both compaction lags until Kafka's cleaner has removed them, in"))
	}
}

// offerTruncation offers to truncate Kafka's files instead of a slow rebuild, if that would at least halve the time.
func offerTruncation(p *returnplan.Planning, tm *timer, e estimate) {
	if e.ms < slowRebuildMs {
		return
	}
	avoided := map[string]bool{}
	for _, t := range p.Topics {
		hasOtherReason := t.NeedsRebuild != "" || slices.ContainsFunc(t.Surveys, returnplan.IsCommittedHere) || t.Earlier != nil
		avoided[t.Name] = t.Plan.Mode == meta.ModeRebuild && t.WasMirrored &&
			slices.ContainsFunc(t.Surveys, returnplan.HasTail) && !hasOtherReason
	}
	var tailBytes, rebuiltBytes int64
	shorter := slices.Clone(tm.parts)
	for i, part := range shorter {
		if s := p.TopicDraft(part.Topic).Surveys[part.Partition]; avoided[part.Topic] {
			newer := s.End - min(max(s.Shared(), s.Start), s.End)
			shorter[i].planned.Backlog *= float64(newer) / float64(max(1, s.End-s.Start))
			tailBytes += s.TailBytes
			rebuiltBytes += s.LogBytes
		}
	}
	rebuilding, _ := tm.seconds(tm.parts)
	continuing, _ := tm.seconds(shorter)
	faster := e.ms - types.Millis((rebuilding-continuing-tm.link.Transfer(tailBytes))*1000)
	if faster > e.ms/2 {
		return
	}
	p.Draft.Notes.Add(returnplan.Warning("truncate-instead", "The rebuild takes about %s, and the standby then copies %s again. "+
		"After a truncation of Kafka's files, the return would take about %s and delete no topic.",
		returnplan.ClockTime(e.ms+500), phrase.Bytes(rebuiltBytes), returnplan.ClockTime(faster+500)).
		Asks("If you can reach the brokers' disks, stop Kafka and run this on each broker.",
			fmt.Sprintf("tidemark kafka truncate %s --log-dirs DIR", p.Facts.Mirror.Name)))
}
