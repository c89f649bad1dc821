package returnplan

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// A Kafka that has crashed comes back with the group members and open transactions that it had. It ends most of them
// after their timeouts, so they are blockers that waiting removes. The return aborts the transactions that hang.

const (
	// LongestTransactionMs is Kafka's default of transaction.max.timeout.ms.
	LongestTransactionMs = types.Millis(15 * 60_000)
	// sessionTimeoutMs is the consumers' default. Kafka does not report a member's own.
	sessionTimeoutMs = types.Millis(45_000)
	// abortIntervalMs is how often Kafka looks for expired transactions by default.
	abortIntervalMs = types.Millis(10_000)
)

// planHanging decides what becomes of each transaction that is open at Kafka. It precedes the choice of modes, because
// an abort marker lengthens Kafka's log. undecided are the topics with transactions or writes that Kafka may still end.
func planHanging(p *Planning) (open Open, undecided []string) {
	var topics []string
	unexplained := map[types.TopicPartition]bool{}
	for _, t := range p.Topics {
		for n, s := range t.Surveys {
			if s.Undecided {
				topics = append(topics, t.Name)
				unexplained[t.Partition(n)] = true
			}
		}
	}
	open = Ask(p.Draft, p.Facts.Known.Open, OpenQuestion{Topics: slices.Compact(topics)})
	if open.Failure != nil && !open.Failure.Is(errcode.TopicAuthorizationFailed) {
		p.Draft.Notes.Add(Warning("hanging-unsearched", "Cannot search Kafka's %s for hanging transactions: %s.",
			txnhistory.OffsetsTopic, open.Failure.Text))
	}
	for _, t := range open.Items {
		delete(unexplained, types.TopicPartition{Topic: t.Topic, Partition: t.Partition})
		mayEnd := planOpen(p, t)
		if mayEnd && t.Topic != txnhistory.OffsetsTopic { // its marker would invalidate the plan, also of a rebuild
			undecided = append(undecided, t.Topic)
		}
	}
	for tp := range unexplained { // records are being replicated
		undecided = append(undecided, tp.Topic)
	}
	return open, undecided
}

// planOpen plans one open transaction, and reports whether Kafka may still end it.
func planOpen(p *Planning, t OpenTransaction) (mayEnd bool) {
	d, shown := p.Draft, t.HangingTransaction
	partition := types.TopicPartition{Topic: t.Topic, Partition: t.Partition}.String()
	overdue := p.Facts.Now-t.LastAt > p.Facts.Compatibility.longestTransaction()
	obstacle := ""
	if !d.Kafka.TakesMarkers {
		obstacle = d.Lacks(acl.ClusterAction, "the cluster")
	}
	isCopied := p.isCopiedByGuest(t)
	t.IsUnproven = t.IsUnproven && !isCopied
	switch {
	case t.IsAlive:
		return true
	case isCopied && d.way().Truncates: // its marker comes with the records
		return false
	case planrecord.Has(p.Request.Rebuild, t.Topic) && (!t.IsUnproven || overdue):
		shown.Action, shown.Command = returnapi.HangingDeleted, ""
		d.Notes.AddFor(Loss("hanging-deleted", "The rebuild deletes hanging transactions with their topic. "+
			"Their records go to the vault, where a replay needs --open-transactions"), partition)
	case t.IsUnproven:
		shown.Action = returnapi.HangingUnproven
		d.Notes.AddFor(Warning("hanging-unproven", "Open transactions may be hanging. No coordinator lists their "+
			"producers, but one may be down or hide them from a user without Describe on the transactional ids"), partition)
		d.Permissions.Proving.Add(OnAllTransactional, acl.Describe)
	case obstacle == "":
		shown.Action, shown.Command = returnapi.HangingAborted, ""
		d.Notes.AddFor(planAbort(p, t), partition)
	default:
		shown.Action = returnapi.HangingManual
		if !d.Kafka.TakesMarkers {
			d.Permissions.Needed.Add(OnCluster, acl.ClusterAction)
		}
		severity := note.Blocker
		if t.Topic == txnhistory.OffsetsTopic { // it blocks only if it holds offsets of a group that moves
			severity = note.Warning
		}
		d.Notes.AddFor(severity.Of("hanging").Says("The return cannot abort hanging transactions, because %s. "+
			"Fix that, or run the listed commands for", obstacle), partition)
	}
	p.Shown.Hanging = append(p.Shown.Hanging, shown)
	return shown.Action == returnapi.HangingUnproven
}

// isCopiedByGuest reports whether the guest of an aborted return has left a transaction open. That return has waited for those
// of Kafka's coordinators, and nobody has written since, so only this cluster knows the transaction.
func (p *Planning) isCopiedByGuest(t OpenTransaction) bool {
	planned := p.TopicDraft(t.Topic)
	if planned == nil || int(t.Partition) >= len(planned.Surveys) {
		return false
	}
	return writeback.WasFed(planned.Earlier, t.Partition) && !HasTail(planned.Target.Surveys[t.Partition])
}

// planAbort has the return abort a transaction, adds the marker to the partition's survey, and returns the finding.
func planAbort(p *Planning, t OpenTransaction) note.Note {
	p.Draft.Return.Hanging = append(p.Draft.Return.Hanging, meta.HangingTransaction{
		Topic: t.Topic, Partition: t.Partition, Producer: t.Producer, Epoch: t.Epoch, FirstOffset: t.FirstOffset,
	})
	finding := Loss("hanging-aborted", "The return first ABORTS hanging transactions, which no coordinator will end. "+
		"Consumers never get their records, even if a coordinator reports a commit")
	planned := p.TopicDraft(t.Topic)
	if planned == nil || int(t.Partition) >= len(planned.Surveys) {
		return finding
	}
	// If a truncation has reopened the transaction, the failover has aborted it here, and the marker takes an offset
	// that holds no record.
	s := &planned.Surveys[t.Partition]
	if p.Facts.Mirror.WasTruncated && !HasTail(*s) && s.Blanks > 0 {
		finding = noteReopened
		s.Tail++
		s.Blanks--
	}
	s.KafkaEnd++
	return finding
}

// withHanging makes a plan id stand for the transactions that the plan aborts, too.
func withHanging(plan string, aborted []meta.HangingTransaction) string {
	if len(aborted) == 0 {
		return plan
	}
	sum := sha256.Sum256(fmt.Append(nil, plan, aborted))
	return hex.EncodeToString(sum[:])[:len(plan)]
}

func (p *Planning) waitFor(what, message string, expected types.Millis) {
	p.Draft.Notes.Add(Blocker("wait", "%s", message))
	p.Shown.Waits = append(p.Shown.Waits, returnapi.ReturnWait{For: what, ExpectedMs: expected})
}

func (p *Planning) waitForMembers(groups []string) {
	if len(groups) == 0 {
		return
	}
	what := "the members of " + phrase.Names(groups)
	p.waitFor(what, fmt.Sprintf("Kafka still has %s. Stop those consumers. Members from before a crash leave after their "+
		"session.timeout.ms, %s by default.", what, ClockTime(sessionTimeoutMs)), sessionTimeoutMs)
}

// waitForTransactions blocks while Kafka has open transactions on topics, and says when it aborts them.
func waitForTransactions(p *Planning, open Open, topics []string) {
	if len(topics) == 0 {
		return
	}
	what := "open transactions or writes in flight on " + phrase.Names(topics)
	for _, broker := range slices.Sorted(maps.Keys(open.Unlisted)) {
		p.Draft.Notes.Add(Warning("transactions-unknown",
			"Cannot list the open transactions of Kafka's broker %d: %s.", broker, open.Unlisted[broker]))
	}
	ongoing := slices.DeleteFunc(slices.Clone(open.Ongoing), func(t Ongoing) bool {
		return !slices.ContainsFunc(t.Topics, func(name string) bool { return slices.Contains(topics, name) })
	})
	p.waitForProducers(what, ongoing)
}

// waitForProducers blocks on open transactions, and names those of them that a coordinator lists.
func (p *Planning) waitForProducers(what string, ongoing []Ongoing) {
	if len(ongoing) == 0 {
		p.waitFor(what, fmt.Sprintf("Kafka has %s. Stop their producers and wait for their transaction.timeout.ms; "+
			"Describe on their transactional ids would show how long. "+
			"Transactions that stay open longer are hanging: abort them with the listed commands.", what), 0)
		return
	}
	var ids []string
	left := abortIntervalMs
	for _, t := range ongoing {
		ids = append(ids, t.ID)
		left = max(left, t.LeftMs+abortIntervalMs)
	}
	p.waitFor(what, fmt.Sprintf("Kafka has %s. Stop the producers %s. Kafka aborts their transactions within %s.",
		what, phrase.Names(ids), ClockTime(left)), left)
}

// waitForOffsets blocks while a transaction that the return does not abort holds offsets of a
// moving group. The group's consumers could not fetch their offsets at Kafka.
func waitForOffsets(p *Planning, open Open) {
	d, pending := p.Draft, open.Pending
	if open.Failure.Is(errcode.TopicAuthorizationFailed) && (len(pending) > 0 || len(p.Shown.Hanging) > 0) {
		d.Notes.Add(Warning("hanging-unsearched", "%s", d.Lacks(acl.Read,
			txnhistory.OffsetsTopic+", so hanging transactions there cannot be named or aborted.")))
		d.Permissions.Proving.Add(OnTopic(txnhistory.OffsetsTopic), acl.Read)
	}
	aborts, leaves := map[int32]bool{}, map[int32]bool{}
	for _, t := range p.Shown.Hanging {
		if t.Topic == txnhistory.OffsetsTopic && t.Action == returnapi.HangingAborted {
			aborts[t.Partition] = true
		} else if t.Topic == txnhistory.OffsetsTopic {
			leaves[t.Partition] = true
		}
	}
	var groups []string
	var ongoing []Ongoing
	for name, partition := range pending {
		if !aborts[partition] || leaves[partition] {
			groups = append(groups, name)
		}
	}
	for _, t := range open.Ongoing {
		holdsOffsets := func(item OpenTransaction) bool {
			isOfGroup := slices.ContainsFunc(groups, func(name string) bool { return pending[name] == item.Partition })
			return item.TransactionalID == t.ID && item.Topic == txnhistory.OffsetsTopic && isOfGroup
		}
		if slices.ContainsFunc(open.Items, holdsOffsets) {
			ongoing = append(ongoing, t)
		}
	}
	if len(groups) > 0 {
		p.waitForProducers("open transactions with offsets of "+phrase.Names(groups), ongoing)
	}
}
