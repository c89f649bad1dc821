package planning

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/hanging"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// longestTransactionMs is Kafka's default of transaction.max.timeout.ms.
const longestTransactionMs = types.Millis(15 * 60_000)

// planHanging decides what becomes of each transaction that is open at Kafka. It precedes the
// choice of modes, because an abort marker lengthens Kafka's tail.
func (p *planner) planHanging(ctx context.Context) error {
	unstable := slices.DeleteFunc(slices.Clone(p.topics), func(name string) bool {
		return !slices.ContainsFunc(p.surveys[name], func(s writeback.Survey) bool { return s.Undecided })
	})
	open, err := findOpen(ctx, p.kafka, unstable)
	if err != nil {
		return err
	}
	for _, name := range unstable {
		for n, s := range p.surveys[name] {
			inPartition := func(t hanging.Transaction) bool { return t.Topic == name && int(t.Partition) == n }
			if s.Undecided && !slices.ContainsFunc(open, inPartition) { // records are being replicated
				p.undecided = append(p.undecided, name)
			}
		}
	}
	inOffsets, err := findOpen(ctx, p.kafka, []string{txnhistory.OffsetsTopic})
	if source.CodeOf(err) == source.CodeTopicAuthorizationFailed {
		p.offsetsUnsearched = true
	} else if err != nil {
		p.notes.Add(warning("hanging-unsearched", "Cannot search Kafka's %s for hanging transactions: %v.",
			txnhistory.OffsetsTopic, err))
	}
	for _, t := range slices.Concat(open, inOffsets) {
		if err := p.planOpen(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func findOpen(ctx context.Context, kafka source.Writer, topics []string) (open []hanging.Transaction, err error) {
	err = halts.Await(ctx, func() (err error) { // rides out an election
		open, err = hanging.Find(ctx, kafka, topics)
		return err
	})
	return open, err
}

func (p *planner) planOpen(ctx context.Context, t hanging.Transaction) error {
	shown := status.HangingTransaction{Topic: t.Topic, Partition: t.Partition, Producer: t.Producer, Epoch: t.Epoch, FirstOffset: t.FirstOffset, TransactionalID: t.Name, State: t.State}
	ofTopic, rebuilt := t.Topic != txnhistory.OffsetsTopic, planrecord.Has(p.request.Rebuild, t.Topic)
	overdue := p.env.Node.Now()-t.LastAt > longestTransactionMs
	switch {
	case t.Verdict == hanging.Alive && ofTopic: // its marker would invalidate the plan, also of a rebuild
		p.undecided = append(p.undecided, t.Topic)
		return nil
	case t.Verdict == hanging.Alive:
		return nil
	case rebuilt && (t.Verdict == hanging.Hanging || overdue):
		shown.Action = returnapi.HangingDeleted
		p.notes.AddFor(loss("hanging-deleted", "The rebuild deletes hanging transactions with their topic. "+
			"Their records go to the vault, where a replay needs --open-transactions"), t.TopicPartition.String())
	case t.Verdict == hanging.Unproven:
		shown.Action, shown.Command = returnapi.HangingUnproven, hanging.AbortCommand(p.kafka.Config(), t.Identity())
		p.notes.AddFor(warning("hanging-unproven", "Open transactions may be hanging. No coordinator lists their "+
			"producers, but one may be down or hide them from a user without Describe on the transactional ids"),
			t.TopicPartition.String())
		p.proving.add(onAllTransactional, acl.Describe)
		if ofTopic {
			p.undecided = append(p.undecided, t.Topic)
		}
	default:
		return p.planAbort(ctx, t, shown)
	}
	p.shown.Hanging = append(p.shown.Hanging, shown)
	return nil
}

// planAbort has the return abort a hanging transaction, or leaves that to the operator.
func (p *planner) planAbort(ctx context.Context, t hanging.Transaction, shown status.HangingTransaction) error {
	allowed, err := p.kafka.MayAppendMarkers(ctx, p.topics[0])
	if err != nil {
		return err
	}
	obstacle := ""
	if !allowed {
		obstacle = p.lacks(acl.ClusterAction, "the cluster")
		p.needed.add(onCluster, acl.ClusterAction)
	} else if !localstate.StoresAdvice(p.image) {
		obstacle = fmt.Sprintf("that needs feature level %d (`tidemark cluster upgrade`)", meta.LevelCheckedPlans)
	}
	surveys := p.surveys[t.Topic]
	if obstacle == "" {
		shown.Action, p.ret.Hanging = returnapi.HangingAborted, append(p.ret.Hanging, t.Identity())
		finding := loss("hanging-aborted",
			"The return first ABORTS hanging transactions, which no coordinator will end. "+
				"Consumers never get their records, even if a coordinator reports a commit")
		if int(t.Partition) < len(surveys) {
			s := &surveys[t.Partition]
			if p.abortsAsHere(*s) {
				finding = noteReopened
				s.Tail++
				s.Blanks--
			}
			s.KafkaEnd++
		}
		p.notes.AddFor(finding, t.TopicPartition.String())
	} else {
		shown.Action, shown.Command = returnapi.HangingManual, hanging.AbortCommand(p.kafka.Config(), t.Identity())
		severity := note.Blocker
		if t.Topic == txnhistory.OffsetsTopic { // it blocks only if it holds offsets of a group that moves
			severity = note.Warning
		}
		p.notes.AddFor(severity.Of("hanging").Says("The return cannot abort hanging transactions, because %s. "+
			"Fix that, or run the listed commands for", obstacle), t.TopicPartition.String())
	}
	p.shown.Hanging = append(p.shown.Hanging, shown)
	return nil
}

// checkPendingOffsets blocks while a transaction that the return does not abort holds offsets of a
// moving group. The group's consumers could not fetch their offsets at Kafka.
func (p *planner) checkPendingOffsets(ctx context.Context, groups tasks.GroupSet) error {
	asked := slices.DeleteFunc(slices.Clone(groups.AtKafka), func(g string) bool { return !planrecord.Has(groups.Names, g) })
	var pending []string
	for name, g := range p.kafka.GroupOffsets(ctx, asked, true) {
		if slices.ContainsFunc(g.Unstable, func(tp types.TopicPartition) bool { return planrecord.Has(p.topics, tp.Topic) }) {
			pending = append(pending, name)
		}
	}
	if p.offsetsUnsearched && (len(pending) > 0 || len(p.shown.Hanging) > 0) {
		p.notes.Add(warning("hanging-unsearched", "%s", p.lacks(acl.Read,
			txnhistory.OffsetsTopic+", so hanging transactions there cannot be named or aborted.")))
		p.proving.add(onTopic(txnhistory.OffsetsTopic), acl.Read)
	}
	if len(pending) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, p.kafka, []string{txnhistory.OffsetsTopic})
	if err != nil && !p.offsetsUnsearched {
		return err
	}
	if offsets := view.Topics[txnhistory.OffsetsTopic]; offsets != nil {
		pending = slices.DeleteFunc(pending, func(group string) bool {
			return p.abortsAllIn(tasks.OffsetsPartition(group, offsets))
		})
	}
	p.waitForOffsets(pending)
	return nil
}

// abortsAllIn reports whether the return aborts hanging transactions in a partition, and leaves none.
func (p *planner) abortsAllIn(tp types.TopicPartition) (aborts bool) {
	for _, t := range p.shown.Hanging {
		if t.Topic != tp.Topic || t.Partition != tp.Partition {
			continue
		}
		if t.Action != returnapi.HangingAborted {
			return false
		}
		aborts = true
	}
	return aborts
}

// withHanging makes a plan id stand for the transactions that the plan aborts, too.
func withHanging(plan string, aborted []meta.HangingTransaction) string {
	if len(aborted) == 0 {
		return plan
	}
	sum := sha256.Sum256(fmt.Append(nil, plan, aborted))
	return hex.EncodeToString(sum[:])[:len(plan)]
}
