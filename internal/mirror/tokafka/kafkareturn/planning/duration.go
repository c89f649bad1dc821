package planning

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/pace"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

const (
	// A smaller backlog needs no measurement of the speed or of the write rate. One that is being outrun is not small for long.
	measuredBytes   = 16 << 20
	measuredSeconds = 5
	// writeSample is how long the applications' writes are observed.
	writeSample = 3 * time.Second
	// passes is how often an operation goes through the topics and groups as its planning does: to plan again,
	// to prepare, to cut over and to check the result.
	passes = 4
	// handoverMs is the usual time to prepare running clients.
	handoverMs = 15_000
	// slowSeconds is the time from which renumbering is recommended, if that is several times as fast.
	slowSeconds = 15 * 60
)

// duration is how long an operation takes.
type duration struct {
	ms      types.Millis
	endless bool
	// renumber are the topics that are too slow with equal offsets, and not when they are renumbered.
	renumber []string
}

// timed is a partition, with its loads as planned and if it were renumbered.
type timed struct {
	tasks.Part
	planned, renumbered writeback.Load
}

// measureLink also measures the speed if the partitions' backlogs, given in bytes, are large.
func (p *planner) measureLink(ctx context.Context, sizes []int64) (writeback.Link, error) {
	p.took = p.env.Node.Now() - p.began
	p.ret.Pipelined = p.ret.Markers && localstate.FeatureLevel(p.env) >= meta.LevelLongRunning
	link, err := pace.LinkOf(ctx, p.kafka, p.view, p.ret)
	var bytes int64
	for _, size := range sizes {
		bytes += size
	}
	if err != nil || bytes < measuredBytes {
		return link, err
	}
	atOnce := min(writeback.Lanes, int(bytes/slices.Max(sizes)))
	link.BytesPerSecond, err = pace.MeasureSpeed(ctx, p.kafka, p.view, atOnce)
	if err != nil {
		p.notes.Add(warning("estimate",
			"The estimated time assumes a fast network, because its speed could not be measured: %v.", err))
	}
	return link, nil
}

// planDuration chooses where a return uses filler records, and estimates its time.
func (p *planner) planDuration(ctx context.Context) error {
	forecasts := map[string][]writeback.Forecast{}
	var sizes []int64
	for name, surveys := range p.surveys {
		for _, s := range surveys {
			forecasts[name] = append(forecasts[name], *cmp.Or(s.Forecast, &writeback.Forecast{}))
			sizes = append(sizes, s.Backlog.Bytes)
		}
	}
	link, err := p.measureLink(ctx, sizes)
	if err != nil {
		return err
	}
	var parts []timed
	for i := range p.ret.Topics {
		t := &p.ret.Topics[i]
		if localstate.FeatureLevel(p.env) >= meta.LevelLongRunning {
			if err := pace.ChooseFillerRecords(ctx, p.kafka, p.view, link, p.ret.ID, t, forecasts[t.Name]); err != nil {
				return err
			}
		}
		if writeback.HasFillerRecords(*t) {
			p.notes.AddFor(detail("fillers", "Compacted offsets get aborted records, "+
				"and the return changes both compaction lags until Kafka's cleaner has removed them, in"), t.Name)
		}
		parts = append(parts, timeBacklogs(link, *t, forecasts[t.Name])...)
	}
	if seconds, _ := p.seconds(parts); seconds > measuredSeconds {
		err = p.sampleWrites(ctx, link, parts)
	}
	p.setDuration(link, slices.Clone(parts))
	p.offerTruncation(link, parts)
	return err
}

// planRestoreDuration estimates a restore's time. Only staging shows its transactions and gaps.
func (p *restorePlanner) planRestoreDuration(ctx context.Context, facts outcome.Facts) error {
	var sizes []int64
	for _, log := range facts.Logs {
		sizes = append(sizes, log.Bytes)
	}
	link, err := p.measureLink(ctx, sizes)
	var parts []timed
	for _, t := range p.ret.Topics {
		var forecasts []writeback.Forecast
		for _, part := range tasks.PartsOf(t) {
			log := facts.Logs[part.TopicPartition]
			forecasts = append(forecasts, writeback.Forecast{Work: writeback.Work{Bytes: log.Bytes}})
		}
		for _, part := range timeBacklogs(link, t, forecasts) {
			part.planned.Backlog += link.Pad(facts.Logs[part.TopicPartition].Fillers)
			parts = append(parts, part)
		}
	}
	p.setDuration(link, parts)
	return err
}

func timeBacklogs(link writeback.Link, t meta.ReturnTopic, forecasts []writeback.Forecast) (parts []timed) {
	for n, part := range tasks.PartsOf(t) {
		f, plan := forecasts[n], t.Partitions[n]
		next := timed{Part: part, renumbered: writeback.Load{Backlog: link.Transfer(f.Work.Bytes)}}
		switch padding := link.Pad(int64(max(0, plan.Trim-plan.Begin))); {
		case t.Renumber:
			next.planned = next.renumbered
		case plan.Sparse > 0:
			next.planned.Backlog = padding + link.CopySparse(f)
		default:
			next.planned.Backlog = padding + link.Copy(f.Work)
		}
		parts = append(parts, next)
	}
	return parts
}

// sampleWrites sets the partitions' growth from what has been written since the survey.
func (p *planner) sampleWrites(ctx context.Context, link writeback.Link, parts []timed) error {
	task := tasks.Task{Kind: tasks.Growth, Kafka: p.connection()}
	byName := map[types.TopicPartition]*timed{}
	for i, part := range parts {
		part.Newer = &tasks.Newer{From: p.surveys[part.Topic][part.Partition].End}
		task.Parts, byName[part.TopicPartition] = append(task.Parts, part.Part), &parts[i]
	}
	host.Sleep(ctx, writeSample)
	found, err := p.leaders.Dispatch(ctx, p.rec.Name, task, nil)
	if err = cmp.Or(err, found.Failure()); err != nil {
		p.notes.Add(warning("estimate",
			"The estimated time leaves out new writes, because they could not be measured: %v.", err))
		return ctx.Err()
	}
	for _, r := range found.Results {
		if r.Survey.Forecast == nil { // an older release
			continue
		}
		part, work := byName[r.TopicPartition], r.Survey.Forecast.Work
		seconds := max(writeSample.Seconds(), float64(r.Survey.At-p.surveys[r.Topic][r.Partition].At)/1000)
		part.renumbered.Growth = link.Transfer(work.Bytes) / seconds
		part.planned.Growth = link.Copy(work.Without(writeback.Work{Waits: 2, Transactions: 1})) / seconds // those of any round
		if p.ret.Topic(r.Topic).Renumber {
			part.planned.Growth = part.renumbered.Growth
		}
	}
	return nil
}

func (p *planner) seconds(parts []timed) (seconds float64, finishes bool) {
	loads := make([]writeback.Load, len(parts))
	for i, part := range parts {
		loads[i] = part.planned
	}
	return writeback.Seconds(loads, len(slices.Collect(p.image.Brokers())))
}

func (p *planner) setDuration(link writeback.Link, parts []timed) {
	seconds, finishes := p.seconds(parts)
	p.duration = duration{ms: types.Millis((seconds + link.Setup()) * 1000), endless: !finishes}
	p.duration.ms += passes * p.took
	if p.ret.MoveClients {
		p.duration.ms += handoverMs
	}
	if finishes && seconds < slowSeconds {
		return
	}
	var topics []string
	for i, part := range parts {
		equal, dense := part.planned, part.renumbered
		slow := equal.Backlog > 60 && equal.Backlog > 4*dense.Backlog
		if slow || equal.Growth > 0.1 && equal.Growth > 4*dense.Growth {
			topics, parts[i].planned = append(topics, part.Topic), dense
		}
	}
	mayRenumber := localstate.FeatureLevel(p.env) >= meta.LevelLongRunning
	if faster, ends := p.seconds(parts); ends && mayRenumber && (!finishes || faster < seconds/2) {
		p.duration.renumber = slices.Compact(topics)
		p.notes.AddFor(warning(returnapi.TooSlow, "%s Use --renumber for", p.duration.why()), p.duration.renumber...)
	} else if !finishes {
		p.notes.Add(warning(returnapi.TooSlow, "The applications write faster than this return can copy. "+
			"Slow them down, or raise socket.receive.buffer.bytes and socket.send.buffer.bytes at Kafka."))
	}
}

// why gives the reason to renumber.
func (d duration) why() string {
	if d.endless {
		return "With equal offsets, the copy would never catch up with the applications."
	}
	return fmt.Sprintf("With equal offsets, the copy would take about %s.",
		(time.Duration(d.ms) * time.Millisecond).Round(time.Minute))
}
