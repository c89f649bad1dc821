package mirrorcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorTransactionsCmd struct {
	List   mirrorTransactionsListCmd   `cmd:"" default:"withargs" help:"List the open transactions that a failover would keep or abort, or those that it did."`
	Replay mirrorTransactionsReplayCmd `cmd:"" help:"Append the records of aborted transactions to their partitions."`
}

type mirrorTransactionsListCmd struct {
	named
	Topic []string `help:"Only this topic; repeatable."`
}

func (c *mirrorTransactionsListCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	list, err := cl.OpenTransactions(ctx, c.Name, c.Topic)
	if err != nil {
		return err
	}
	printLines(s, "INCOMPLETE: ", list.Incomplete...)
	return c.Print(s.Out, list, func() cmdenv.Table {
		t := cmdenv.Table{Columns: []string{"TRANSACTIONAL-ID", "PRODUCER", "STATE", "REASON", "PARTITIONS"}}
		for _, x := range list.Transactions {
			var names []string
			for _, p := range x.Partitions {
				names = append(names, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
			}
			t.Rows = append(t.Rows, []string{cmdenv.OrDash(x.TransactionalID), fmt.Sprint(x.ProducerID), x.State, cmdenv.OrDash(x.Reason), phrase.Names(names)})
		}
		return t
	})
}

// openTransactions says what a failover does, or has done, with open transactions.
func openTransactions(ctx context.Context, cl *console.Client, mirror string, topics []string) []note.Note {
	list, err := cl.OpenTransactions(ctx, mirror, topics)
	if err != nil {
		list.Message = []string{fmt.Sprintf("Cannot list the open transactions: %v", err)}
	}
	return note.Cover(list.Findings, note.Warning, list.Message...)
}

type mirrorTransactionsReplayCmd struct {
	named
	Producer []int64 `required:"" help:"The producer id of an aborted transaction, as mirror transactions lists it; repeatable." placeholder:"ID"`
	DryRun   bool    `help:"Show what would be written, without writing it."`
	Yes      bool    `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorTransactionsReplayCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	parts, err := c.find(ctx)
	if err != nil {
		return err
	}
	warning := fmt.Sprintf("This appends the records of %s to their partitions, outside any transaction. Consumers read them twice if the application has repeated them.",
		phrase.Count(len(c.Producer), "aborted transaction"))
	if err := cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Name); err != nil {
		return err
	}
	if c.DryRun {
		printLines(s, "",
			"Exactly-once applications repeat their aborted transactions by themselves, so a replay would double their output.")
	}
	connect, err := c.ClientOptions()
	if err != nil {
		return err
	}
	var results []replay.Result
	for _, part := range parts {
		topicSettings, err := localSettings(ctx, c.Target, part.Topic)
		if err != nil {
			return err
		}
		out, err := replay.RunAborted(ctx, replay.Request{
			Connect: connect, Bootstrap: strings.Split(c.Bootstrap, ","), Settings: topicSettings, DryRun: c.DryRun,
		}, part)
		if err != nil {
			return fmt.Errorf("%w (repeat the command to resume; it writes no record twice)", err)
		}
		results = append(results, out)
	}
	return c.Print(s.Out, results, func() cmdenv.Table { return replayTable(c.DryRun, results...) })
}

// find returns the aborted parts of the chosen producers' transactions.
func (c *mirrorTransactionsReplayCmd) find(ctx context.Context) (parts []replay.Aborted, err error) {
	cl, err := c.Client()
	if err != nil {
		return nil, err
	}
	list, err := cl.OpenTransactions(ctx, c.Name, nil)
	if err != nil {
		return nil, err
	}
	if len(list.Incomplete) > 0 {
		return nil, fmt.Errorf("cannot find all partitions of the transactions: %s; try again", list.Incomplete[0])
	}
	for _, producer := range c.Producer {
		i := slices.IndexFunc(list.Transactions, func(t status.OpenTransaction) bool {
			return t.ProducerID == types.ProducerID(producer) && t.State == status.TransactionAborted
		})
		if i < 0 {
			return nil, fmt.Errorf("producer %d has no transaction that was aborted at or after the failover; see `tidemark mirror transactions %s`", producer, c.Name)
		}
		for _, p := range list.Transactions[i].Partitions {
			parts = append(parts, replay.Aborted{TopicPartition: types.TopicPartition{Topic: p.Topic, Partition: p.Partition}, Producer: types.ProducerID(producer), From: p.From, To: p.To})
		}
	}
	return parts, nil
}
