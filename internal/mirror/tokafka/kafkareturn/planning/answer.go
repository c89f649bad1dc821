package planning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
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

// answerer adds the answers to the planner's questions to the facts. Only a return has targets.
type answerer struct {
	*reader
	targets *targets
}

// decide calls a pure function until it returns no open question.
func (a answerer) decide(ctx context.Context, plan func() (open any)) error {
	known := &a.facts.Known
	for range roundsMax {
		open := plan()
		if open == nil {
			return nil
		}
		a.progress.begin(stepOf(open))
		err := errors.Join( // only one kind is open
			together(ctx, open, a.survey),
			together(ctx, open, a.searchTimes),
			together(ctx, open, a.count),
			overlapped(ctx, open, &known.Fits, source.ValidationsAtOnce, a.fitReturned),
			each(ctx, open, &known.Open, a.findOpen),
			each(ctx, open, &known.DeniedTransact, a.deniedTransact),
			each(ctx, open, &known.Verification, a.verification),
			each(ctx, open, &known.DeniedGroups, a.deniedGroups),
			each(ctx, open, &known.Commits, a.findCommits),
			each(ctx, open, &known.States, a.readState),
			each(ctx, open, &known.DeletedSizes, a.measureDeleted),
			each(ctx, open, &known.Space, a.readSpace),
			each(ctx, open, &known.Quotas, a.checkQuotas),
			each(ctx, open, &known.Links, a.measureLink),
			overlapped(ctx, open, &known.Fillers, source.RequestsAtOnce, a.chooseFillers),
			each(ctx, open, &known.Growth, a.sampleWrites),
			each(ctx, open, &known.Rehearsals, a.rehearse),
			each(ctx, open, &known.Takeovers, a.checkTakeover),
			each(ctx, open, &known.Hosting, a.readHosting),
			each(ctx, open, &known.MissingAPIs, a.missingAPIs),
		)
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("the planner keeps asking for %T", plan())
}

// together answers the open questions in one step, if they are of the kind that answer takes.
func together[Q any](ctx context.Context, open any, answer func(context.Context, []Q) error) error {
	if questions, isOfKind := open.([]Q); isOfKind {
		return answer(ctx, questions)
	}
	return nil
}

// each answers the open questions one by one, if they are of the kind that find takes.
func each[Q, A any](
	ctx context.Context, open any, known *returnplan.Answers[Q, A], find func(context.Context, Q) (A, error),
) error {
	questions, _ := open.([]Q)
	for _, question := range questions {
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

// overlapped is each for questions about single topics, whose requests share their round trips.
func overlapped[Q, A any](
	ctx context.Context, open any, known *returnplan.Answers[Q, A], atOnce int, find func(context.Context, Q) (A, error),
) error {
	questions, _ := open.([]Q)
	if len(questions) == 0 {
		return nil
	}
	var mu sync.Mutex // guards known
	return source.Overlap(ctx, len(questions), atOnce, func(i int) error {
		answer, err := find(ctx, questions[i])
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		known.Set(questions[i], answer)
		return nil
	})
}

// survey finds the topics' final settings, and has the leaders compare their partitions with Kafka's.
func (a answerer) survey(ctx context.Context, open []returnplan.TargetQuestion) error {
	task, found, before := tasks.Task{Kind: tasks.Survey}, map[string]*returnplan.Target{}, a.env.Node.Now()
	targets := make([]returnplan.Target, len(open))
	err := source.Overlap(ctx, len(open), source.ValidationsAtOnce, func(i int) (err error) {
		targets[i], err = a.targets.find(ctx, a.topic(open[i].Topic), open[i].Rebuild)
		return err
	})
	if err != nil {
		return err
	}
	for i, q := range open {
		target := &targets[i]
		found[q.Topic] = target
		for _, part := range a.partsOf(q.Topic) {
			part.Rebuild, part.ForGuest = q.Rebuild || q.Whole, a.targets.request.Guest
			if target.Failure == nil {
				part.Final = new(target.Configs.Retention())
			}
			task.Parts = append(task.Parts, part)
		}
	}
	report, err := a.dispatch(ctx, task)
	if err != nil {
		return err
	}
	for _, r := range report.Results {
		found[r.Topic].Surveys = append(found[r.Topic].Surveys, *r.Survey)
	}
	for _, q := range open {
		a.facts.Known.Targets.Set(q, *found[q.Topic])
	}
	a.facts.VaultRoom, a.facts.DiskFree = report.VaultRoom, report.DiskFree
	a.facts.Now = a.env.Node.Now()
	if a.facts.Took > 0 { // a recommended rebuild has read whole logs
		a.facts.Took += a.facts.Now - before
	}
	return nil
}

// searchTimes sends one request to each leader. A request can name a partition only once, so the planner asks again
// for any other time.
func (a answerer) searchTimes(ctx context.Context, open []returnplan.TimeQuestion) error {
	asked := map[types.TopicPartition]returnplan.TimeQuestion{}
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for _, q := range open {
		if _, isAsked := asked[q.TopicPartition]; !isAsked {
			asked[q.TopicPartition] = q
			leader := a.view.Leader(q.TopicPartition)
			query := source.OffsetQuery{TopicPartition: q.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Timestamp: q.Since}
			byLeader[leader] = append(byLeader[leader], query)
		}
	}
	found, err := source.AskBrokers(ctx, byLeader, a.kafka.ListOffsets)
	for tp, at := range found {
		err = cmp.Or(err, source.Rejection("ListOffsets of "+tp.String(), at.Code, nil))
		a.facts.Known.Times.Set(asked[tp], nil)
		if at.Offset >= 0 {
			a.facts.Known.Times.Set(asked[tp], &at.Offset)
		}
	}
	return err
}

// count counts all ranges with one task.
func (a answerer) count(ctx context.Context, open []returnplan.CountQuestion) error {
	ranges := map[types.TopicPartition][]writeback.Range{}
	for _, q := range open {
		if !slices.Contains(ranges[q.TopicPartition], q.Range) {
			ranges[q.TopicPartition] = append(ranges[q.TopicPartition], q.Range)
		}
	}
	counting := tasks.Task{Kind: tasks.Count}
	for _, tp := range slices.SortedFunc(maps.Keys(ranges), host.ComparePartitions) {
		counting.Parts = append(counting.Parts, tasks.Part{TopicPartition: tp, ID: a.topic(tp.Topic).ID, Ranges: ranges[tp]})
	}
	found, err := a.dispatch(ctx, counting)
	if err != nil {
		return err
	}
	for _, r := range found.Results {
		for i, counted := range ranges[r.TopicPartition] {
			a.facts.Known.Counts.Set(returnplan.CountQuestion{TopicPartition: r.TopicPartition, Range: counted}, r.Counts[i])
		}
	}
	return nil
}

// listOpen lists the open transactions of topics, and rides out an election.
func (r *reader) listOpen(ctx context.Context, topics []string) (list []returnplan.OpenTransaction, err error) {
	var open []hanging.Transaction
	err = halts.Await(ctx, func() (err error) {
		open, err = hanging.Find(ctx, r.kafka, topics)
		return err
	})
	for _, t := range open {
		list = append(list, returnplan.OpenTransaction{
			HangingTransaction: status.HangingTransaction{
				Topic: t.Topic, Partition: t.Partition, Producer: t.Producer, Epoch: t.Epoch, FirstOffset: t.FirstOffset,
				TransactionalID: t.Name, State: t.State, Command: hanging.AbortCommand(r.kafka.Config(), t.Identity()),
			},
			IsAlive: t.Verdict == hanging.Alive, IsUnproven: t.Verdict == hanging.Unproven, LastAt: t.LastAt,
		})
	}
	return list, err
}

func (a answerer) findOpen(ctx context.Context, q returnplan.OpenQuestion) (returnplan.Open, error) {
	inTopics, err := a.listOpen(ctx, q.Topics)
	inOffsets, failure := a.listOpen(ctx, []string{txnhistory.OffsetsTopic})
	open := returnplan.Open{
		Items: slices.Concat(inTopics, inOffsets), Failure: failureOf(failure), Unlisted: map[types.BrokerID]string{},
		Pending: a.findPending(ctx), // last, so that a transaction which ends meanwhile blocks nothing
	}
	if err != nil || len(q.Topics)+len(inOffsets) == 0 {
		return open, err
	}
	for _, b := range a.view.Brokers {
		ongoing, err := a.kafka.OpenTransactions(ctx, b.ID)
		if err != nil {
			open.Unlisted[b.ID] = err.Error()
		}
		for _, t := range ongoing {
			left := min(t.TimeoutMs, t.StartedAt+t.TimeoutMs-a.env.Node.Now())
			open.Ongoing = append(open.Ongoing, returnplan.Ongoing{ID: t.Name, Topics: t.Topics, LeftMs: left})
		}
	}
	return open, nil
}

// findPending returns the value of returnplan.Open.Pending.
func (a answerer) findPending(ctx context.Context) map[string]int32 {
	groups, pending := a.facts.Groups, map[string]int32{}
	// Asking for a group that Kafka does not have could create its offsets topic.
	asked := slices.DeleteFunc(slices.Clone(groups.AtKafka), func(name string) bool { return !planrecord.Has(groups.Names, name) })
	for name, offsets := range a.kafka.GroupOffsets(ctx, asked, true) {
		if slices.ContainsFunc(offsets.Unstable, func(tp types.TopicPartition) bool { return planrecord.Has(a.topics, tp.Topic) }) {
			pending[name] = -1
		}
	}
	if len(pending) == 0 {
		return nil
	}
	view, _ := kafkastate.ReadView(ctx, a.kafka, []string{txnhistory.OffsetsTopic}) // the user may not describe it
	if offsets := view.Topics[txnhistory.OffsetsTopic]; offsets != nil {
		for name := range pending {
			pending[name] = tasks.OffsetsPartition(name, offsets).Partition
		}
	}
	return pending
}

func (a answerer) deniedTransact(ctx context.Context, _ returnplan.TransactQuestion) (bool, error) {
	allowed, err := a.kafka.MayTransact(ctx, planrecord.TransactionalPrefix+a.ret.ID)
	return !allowed, err
}

func (a answerer) deniedGroups(ctx context.Context, q returnplan.GroupQuestion) ([]string, error) {
	if q.Operation == acl.Delete {
		return a.kafka.UndeletableGroups(ctx, q.Groups)
	}
	return a.kafka.DeniedGroups(ctx, q.Groups)
}

func (a answerer) findCommits(ctx context.Context, q returnplan.CommitQuestion) (returnplan.Commits, error) {
	commits, err := a.readCommits(ctx, q.Groups, q.Since)
	return returnplan.Commits{Commits: commits, Failure: failureOf(err)}, nil
}

func (a answerer) readState(ctx context.Context, q returnplan.StateQuestion) (returnplan.State, error) {
	scope := kafkastate.Scope{Topics: a.topics, Groups: kafkastate.AllGroups}
	scope.Shares = func(name string) bool { return planrecord.Has(q.Shares, name) }
	snapshot, err := kafkastate.Read(ctx, a.kafka, scope)
	return stateOf(snapshot, a.topics), err
}

func (a answerer) measureDeleted(ctx context.Context, q returnplan.DeletedSizeQuestion) (returnplan.DeletedSize, error) {
	tiered, err := deletions.Tiered(ctx, a.kafka, q.Ends)
	if err == nil && len(tiered) > 0 {
		return returnplan.DeletedSize{Tiered: tiered}, nil
	}
	bytes, failed := deletions.BytesPerSaver(ctx, a.kafka, a.image, q.Ends)
	return returnplan.DeletedSize{Bytes: bytes, Failure: failureOf(errors.Join(err, failed))}, nil
}

func (a answerer) checkQuotas(ctx context.Context, q returnplan.QuotaQuestion) (*returnplan.Failure, error) {
	return rejectionOf(kafkaaccess.CheckQuotas(ctx, a.kafka, q.Changes))
}

func (a answerer) chooseFillers(ctx context.Context, q returnplan.FillerQuestion) (ends []types.Offset, err error) {
	t := q.Topic
	t.Partitions = slices.Clone(t.Partitions)
	err = pace.ChooseFillerRecords(ctx, a.kafka, a.view, q.Link, a.ret.ID, &t, q.Forecasts, q.IsPlain)
	for _, p := range t.Partitions {
		ends = append(ends, p.Sparse)
	}
	return ends, err
}

// sampleWrites measures what has been written since the survey.
func (a answerer) sampleWrites(ctx context.Context, _ returnplan.GrowthQuestion) (returnplan.Growth, error) {
	task, surveys := tasks.Task{Kind: tasks.Growth, Kafka: tasks.ConnectionOf(a.ret)}, map[string][]writeback.Survey{}
	for _, name := range a.topics {
		first := returnplan.TargetQuestion{Topic: name, Rebuild: planrecord.Has(a.targets.request.Rebuild, name)}
		target, _ := a.facts.Known.Targets.Get(first)
		surveys[name] = target.Surveys
		for n, part := range a.partsOf(name) {
			part.Newer = &tasks.Newer{From: target.Surveys[n].End}
			task.Parts = append(task.Parts, part)
		}
	}
	host.Sleep(ctx, writeSample)
	found, err := a.leaders.Dispatch(ctx, a.rec.Name, task, nil)
	if err = cmp.Or(err, found.Failure()); err != nil {
		return returnplan.Growth{Failure: failureOf(err)}, nil
	}
	growth := returnplan.Growth{Samples: map[string][]returnplan.Sample{}}
	for _, r := range found.Results {
		sample := returnplan.Sample{Seconds: max(writeSample.Seconds(), float64(r.Survey.At-surveys[r.Topic][r.Partition].At)/1000)}
		sample.Work = r.Survey.Forecast.Work
		growth.Samples[r.Topic] = append(growth.Samples[r.Topic], sample)
	}
	return growth, nil
}
