package planning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/hanging"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/pace"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

const (
	// roundsMax is several times the number of kinds of questions. It ends a planning that keeps asking by mistake.
	roundsMax = 100
	// writeSample is how long the applications' writes are observed.
	writeSample = 3 * time.Second
)

// decide calls the planner until it has no open question.
func (g *gatherer) decide(ctx context.Context, plan func() returnplan.Result) (result returnplan.Result, err error) {
	for range roundsMax {
		result = plan()
		if result.Open == nil {
			result.Preview, err = g.withGrants(result.Preview, result.Permissions)
			return result, err
		}
		if err := (answerer{g}).answer(ctx, result.Open); err != nil {
			return result, err
		}
	}
	return result, fmt.Errorf("the planner keeps asking for %T", result.Open)
}

// answerer adds the answers to the planner's questions to the facts.
type answerer struct{ g *gatherer }

func (a answerer) answer(ctx context.Context, open any) error {
	g, known := a.g, &a.g.facts.Known
	switch open := open.(type) {
	case []returnplan.TargetQuestion:
		return a.survey(ctx, open)
	case []returnplan.TimeQuestion:
		return a.searchTimes(ctx, open)
	case []returnplan.CountQuestion:
		return a.count(ctx, open)
	case []returnplan.OpenQuestion:
		return each(ctx, open, &known.Open, a.findOpen)
	case []returnplan.OngoingQuestion:
		return each(ctx, open, &known.Ongoing, a.findOngoing)
	case []returnplan.FitQuestion:
		return each(ctx, open, &known.Fits, g.fitReturned)
	case []returnplan.TransactQuestion:
		return each(ctx, open, &known.MayTransact, a.mayTransact)
	case []returnplan.VerificationQuestion:
		return each(ctx, open, &known.Verification, a.verification)
	case []returnplan.GroupQuestion:
		return each(ctx, open, &known.DeniedGroups, a.deniedGroups)
	case []returnplan.CommitQuestion:
		return each(ctx, open, &known.Commits, a.findCommits)
	case []returnplan.StateQuestion:
		return each(ctx, open, &known.States, a.readState)
	case []returnplan.DeletedGroupQuestion:
		return each(ctx, open, &known.DeletedGroups, a.findDeletedGroups)
	case []returnplan.DeletedSizeQuestion:
		return each(ctx, open, &known.DeletedSizes, a.measureDeleted)
	case []returnplan.QuotaQuestion:
		return each(ctx, open, &known.Quotas, a.checkQuotas)
	case []returnplan.LinkQuestion:
		if g.facts.Took == 0 { // the measurements do not count
			g.facts.Took = g.took()
		}
		return each(ctx, open, &known.Links, g.measureLink)
	case []returnplan.FillerQuestion:
		return each(ctx, open, &known.Fillers, a.chooseFillers)
	case []returnplan.GrowthQuestion:
		return each(ctx, open, &known.Growth, a.sampleWrites)
	case []returnplan.RehearsalQuestion:
		return each(ctx, open, &known.Rehearsals, g.rehearse)
	case []returnplan.APIQuestion:
		return each(ctx, open, &known.MissingAPIs, g.missingAPIs)
	}
	return fmt.Errorf("the planner asks for %T", open)
}

// each answers questions one by one.
func each[Q, A any](
	ctx context.Context, open []Q, known *returnplan.Answers[Q, A], find func(context.Context, Q) (A, error),
) error {
	for _, question := range open {
		if _, isRepeated := known.Get(question); isRepeated {
			continue
		}
		answer, err := find(ctx, question)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		known.Set(question, answer)
	}
	return nil
}

// survey finds the topics' final settings, and has the leaders compare their partitions with Kafka's.
func (a answerer) survey(ctx context.Context, open []returnplan.TargetQuestion) error {
	g, found, before := a.g, map[string]*returnplan.Target{}, a.g.took()
	var topics []string
	for _, q := range open {
		target, err := g.targets.find(ctx, g.topic(q.Topic), q.Rebuild)
		if err != nil {
			return err
		}
		found[q.Topic] = &target
		topics = append(topics, q.Topic)
	}
	parts := g.partsOf(topics)
	for i, part := range parts {
		at, _ := slices.BinarySearch(topics, part.Topic)
		parts[i].Rebuild = open[at].Rebuild
		if target := found[part.Topic]; target.Failure == nil {
			parts[i].Final = new(target.Configs.Retention())
		}
	}
	report, err := g.dispatch(ctx, tasks.Task{Kind: tasks.Survey, Parts: parts})
	if err != nil {
		return err
	}
	for _, r := range report.Results {
		found[r.Topic].Surveys = append(found[r.Topic].Surveys, *r.Survey)
	}
	for _, q := range open {
		g.facts.Known.Targets.Set(q, *found[q.Topic])
	}
	g.facts.VaultRoom, g.facts.DiskFree = report.VaultRoom, report.DiskFree
	g.facts.Now = g.env.Node.Now()
	if g.facts.Took > 0 { // a recommended rebuild has read whole logs
		g.facts.Took += g.took() - before
	}
	return nil
}

// searchTimes sends one request to each leader. A request can name a partition only once, so the planner asks again
// for any other time.
func (a answerer) searchTimes(ctx context.Context, open []returnplan.TimeQuestion) error {
	g, asked := a.g, map[types.TopicPartition]returnplan.TimeQuestion{}
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for _, q := range open {
		if _, isAsked := asked[q.TopicPartition]; !isAsked {
			asked[q.TopicPartition] = q
			leader := g.view.Leader(q.TopicPartition)
			query := source.OffsetQuery{TopicPartition: q.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Timestamp: q.Since}
			byLeader[leader] = append(byLeader[leader], query)
		}
	}
	for leader, queries := range byLeader {
		found, err := g.kafka.ListOffsets(ctx, leader, queries)
		for tp, at := range found {
			err = cmp.Or(err, source.Rejection("ListOffsets of "+tp.String(), at.Code, nil))
			g.facts.Known.Times.Set(asked[tp], at.Offset)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// count counts all ranges with one task.
func (a answerer) count(ctx context.Context, open []returnplan.CountQuestion) error {
	g, ranges := a.g, map[types.TopicPartition][]writeback.Range{}
	for _, q := range open {
		if !slices.Contains(ranges[q.TopicPartition], q.Range) {
			ranges[q.TopicPartition] = append(ranges[q.TopicPartition], q.Range)
		}
	}
	counting := tasks.Task{Kind: tasks.Count}
	for _, tp := range slices.SortedFunc(maps.Keys(ranges), host.ComparePartitions) {
		counting.Parts = append(counting.Parts, tasks.Part{TopicPartition: tp, ID: g.topic(tp.Topic).ID, Ranges: ranges[tp]})
	}
	found, err := g.dispatch(ctx, counting)
	if err != nil {
		return err
	}
	for _, r := range found.Results {
		if len(r.Counts) != len(ranges[r.TopicPartition]) {
			return halts.Outdatedf("broker %d runs an older Tidemark; finish the rolling upgrade first", r.Broker)
		}
		for i, counted := range ranges[r.TopicPartition] {
			g.facts.Known.Counts.Set(returnplan.CountQuestion{TopicPartition: r.TopicPartition, Range: counted}, r.Counts[i])
		}
	}
	return nil
}

func (a answerer) findOpen(
	ctx context.Context, q returnplan.OpenQuestion,
) (list returnplan.Listing[returnplan.OpenTransaction], err error) {
	open, err := a.g.findOpen(ctx, q.Topics)
	if err != nil {
		return list, err
	}
	inOffsets, err := a.g.findOpen(ctx, []string{txnhistory.OffsetsTopic})
	list.Failure = failureOf(err)
	for _, t := range slices.Concat(open, inOffsets) {
		list.Items = append(list.Items, returnplan.OpenTransaction{
			HangingTransaction: status.HangingTransaction{
				Topic: t.Topic, Partition: t.Partition, Producer: t.Producer, Epoch: t.Epoch, FirstOffset: t.FirstOffset,
				TransactionalID: t.Name, State: t.State, Command: hanging.AbortCommand(a.g.kafka.Config(), t.Identity()),
			},
			IsAlive: t.Verdict == hanging.Alive, IsUnproven: t.Verdict == hanging.Unproven, LastAt: t.LastAt,
		})
	}
	return list, nil
}

func (a answerer) findOngoing(ctx context.Context, q returnplan.OngoingQuestion) (returnplan.Ongoing, error) {
	ongoing, now := returnplan.Ongoing{Failures: map[types.BrokerID]string{}}, a.g.env.Node.Now()
	for _, b := range a.g.view.Brokers {
		open, err := a.g.kafka.OpenTransactions(ctx, b.ID)
		if err != nil {
			ongoing.Failures[b.ID] = err.Error()
		}
		for _, t := range open {
			if slices.ContainsFunc(t.Topics, func(topic string) bool { return planrecord.Has(q.Topics, topic) }) {
				ongoing.IDs = append(ongoing.IDs, t.Name)
				ongoing.LeftMs = max(ongoing.LeftMs, min(t.TimeoutMs, t.StartedAt+t.TimeoutMs-now))
			}
		}
	}
	return ongoing, nil
}

func (a answerer) mayTransact(ctx context.Context, _ returnplan.TransactQuestion) (bool, error) {
	return a.g.kafka.MayTransact(ctx, tasks.TransactionalPrefix+a.g.ret.ID)
}

func (a answerer) verification(ctx context.Context, _ returnplan.VerificationQuestion) (returnplan.Verification, error) {
	return a.g.verification(ctx, !a.g.request.KeepBrokerSettings)
}

func (a answerer) deniedGroups(ctx context.Context, q returnplan.GroupQuestion) ([]string, error) {
	if q.Operation == acl.Delete {
		return a.g.kafka.UndeletableGroups(ctx, q.Groups)
	}
	return a.g.kafka.DeniedGroups(ctx, q.Groups)
}

func (a answerer) findCommits(ctx context.Context, q returnplan.CommitQuestion) (returnplan.Commits, error) {
	commits, err := a.g.readCommits(ctx, q.Groups, q.Since)
	return returnplan.Commits{Commits: commits, Failure: failureOf(err)}, nil
}

func (a answerer) readState(ctx context.Context, q returnplan.StateQuestion) (returnplan.State, error) {
	snapshot, err := kafkastate.Read(ctx, a.g.kafka, kafkastate.Scope{
		Topics: a.g.topics, Groups: kafkastate.AllGroups, Shares: func(name string) bool { return planrecord.Has(q.Shares, name) },
	})
	return stateOf(snapshot, a.g.topics), err
}

// findDeletedGroups also covers the writable topics that the return leaves here, because it ends the stay.
func (a answerer) findDeletedGroups(
	ctx context.Context, q returnplan.DeletedGroupQuestion,
) (returnplan.DeletedGroups, error) {
	g := a.g
	filter, err := mirrorconfig.NewFilter(g.rec)
	if err != nil {
		return returnplan.DeletedGroups{}, err
	}
	search := deletions.GroupSearch{
		Deleted: g.rec.CurrentStay().Offsets, Recreated: q.Recreated, Selects: filter.Group,
		Topics: planrecord.Sorted(slices.Concat(g.topics, g.facts.Unselected, g.facts.Kept)),
		Here:   tasks.GroupSet{Groups: g.facts.Groups.Groups},
	}
	if len(search.Topics) > len(g.topics) {
		search.Here, err = g.leaders.FindGroups(ctx, g.rec, g.kafka, search.Topics)
	}
	var found deletions.Groups
	if err == nil {
		found, err = search.Find(ctx, g.kafka)
	}
	return returnplan.DeletedGroups{
		Offsets: found.Offsets, Groups: found.Deleted, Active: activeOf(found.Active), Failure: failureOf(err),
	}, nil
}

func (a answerer) measureDeleted(ctx context.Context, q returnplan.DeletedSizeQuestion) (returnplan.DeletedSize, error) {
	tiered, err := deletions.Tiered(ctx, a.g.kafka, q.Ends)
	if err == nil && len(tiered) > 0 {
		return returnplan.DeletedSize{Tiered: tiered}, nil
	}
	bytes, failed := deletions.BytesPerSaver(ctx, a.g.kafka, a.g.image, q.Ends)
	return returnplan.DeletedSize{Bytes: bytes, Failure: failureOf(errors.Join(err, failed))}, nil
}

func (a answerer) checkQuotas(ctx context.Context, q returnplan.QuotaQuestion) (*returnplan.Failure, error) {
	return rejectionOf(kafkaaccess.CheckQuotas(ctx, a.g.kafka, q.Changes))
}

func (a answerer) chooseFillers(ctx context.Context, q returnplan.FillerQuestion) (ends []types.Offset, err error) {
	t := q.Topic
	t.Partitions = slices.Clone(t.Partitions)
	err = pace.ChooseFillerRecords(ctx, a.g.kafka, a.g.view, q.Link, a.g.ret.ID, &t, q.Forecasts)
	for _, p := range t.Partitions {
		ends = append(ends, p.Sparse)
	}
	return ends, err
}

// sampleWrites measures what has been written since the survey.
func (a answerer) sampleWrites(ctx context.Context, _ returnplan.GrowthQuestion) (returnplan.Growth, error) {
	g, surveys := a.g, map[string][]writeback.Survey{}
	for _, name := range g.topics {
		target, _ := g.facts.Known.Targets.Get(returnplan.TargetQuestion{Topic: name, Rebuild: planrecord.Has(g.request.Rebuild, name)})
		surveys[name] = target.Surveys
	}
	task := tasks.Task{Kind: tasks.Growth, Kafka: tasks.ConnectionOf(g.ret), Parts: g.partsOf(g.topics)}
	for i, part := range task.Parts {
		task.Parts[i].Newer = &tasks.Newer{From: surveys[part.Topic][part.Partition].End}
	}
	host.Sleep(ctx, writeSample)
	found, err := g.leaders.Dispatch(ctx, g.rec.Name, task, nil)
	if err = cmp.Or(err, found.Failure()); err != nil {
		return returnplan.Growth{Failure: failureOf(err)}, nil
	}
	growth := returnplan.Growth{Samples: map[string][]returnplan.Sample{}}
	for _, r := range found.Results {
		sample := returnplan.Sample{Seconds: max(writeSample.Seconds(), float64(r.Survey.At-surveys[r.Topic][r.Partition].At)/1000)}
		if r.Survey.Forecast != nil { // an older release has none
			sample.Work = r.Survey.Forecast.Work
		}
		growth.Samples[r.Topic] = append(growth.Samples[r.Topic], sample)
	}
	return growth, nil
}
