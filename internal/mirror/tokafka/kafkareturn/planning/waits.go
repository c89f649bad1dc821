package planning

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// A Kafka that has crashed comes back with the group members and open transactions that it had.
// It ends both after their timeouts, so they are blockers that waiting removes.

const (
	// sessionTimeoutMs is the consumers' default. Kafka does not report a member's own.
	sessionTimeoutMs = types.Millis(45_000)
	// abortIntervalMs is how often Kafka looks for expired transactions by default.
	abortIntervalMs = types.Millis(10_000)
)

func (p *planner) waitFor(what, message string, expected types.Millis) {
	p.notes.Add(blocker("wait", "%s", message))
	p.shown.Waits = append(p.shown.Waits, status.ReturnWait{For: what, ExpectedMs: expected})
}

func (p *planner) waitForMembers(groups []string) {
	if len(groups) == 0 {
		return
	}
	what := "the members of " + phrase.Names(groups)
	p.waitFor(what, fmt.Sprintf("Kafka still has %s. Stop those consumers. Members from before a crash leave after their session.timeout.ms, %s by default.",
		what, mirrorconfig.Duration(sessionTimeoutMs)), sessionTimeoutMs)
}

func (p *planner) waitForOffsets(groups []string) {
	if len(groups) == 0 {
		return
	}
	what := "open transactions with offsets of " + phrase.Names(groups)
	p.waitFor(what, fmt.Sprintf("Kafka has %s, whose consumers could not start there. Stop their producers and wait for their transaction.timeout.ms. "+
		"Transactions that stay open longer are hanging in __consumer_offsets, and must be aborted.", what), 0)
}

// planOpenTransactions blocks while Kafka has open transactions on the topics, and says when it aborts them.
func (p *planner) planOpenTransactions(ctx context.Context) error {
	if len(p.undecided) == 0 {
		return nil
	}
	what, now := "open transactions or writes in flight on "+phrase.Names(p.undecided), p.env.Node.Now()
	var names []string
	var left types.Millis
	for _, b := range p.view.Brokers {
		open, err := p.kafka.OpenTransactions(ctx, b.ID)
		if err != nil {
			p.notes.Add(warning("transactions-unknown",
				"Cannot list the open transactions of Kafka's broker %d: %v.", b.ID, err))
		}
		for _, t := range open {
			if slices.ContainsFunc(t.Topics, func(topic string) bool { return slices.Contains(p.undecided, topic) }) {
				names, left = append(names, t.Name), max(left, min(t.TimeoutMs, t.StartedAt+t.TimeoutMs-now))
			}
		}
	}
	if len(names) == 0 {
		p.waitFor(what, fmt.Sprintf("Kafka has %s. Stop its producers and wait for their transaction.timeout.ms; Describe on their transactional ids would show how long. "+
			"Transactions that stay open longer are hanging: abort them with the listed commands.", what), 0)
		return nil
	}
	left += abortIntervalMs
	p.waitFor(what, fmt.Sprintf("Kafka has %s. Stop the producers %s. Kafka aborts their transactions within %s.", what, phrase.Names(names), mirrorconfig.Duration(left/1000*1000)), left)
	return nil
}
