package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

type vaultReplayCmd struct {
	cmdenv.Target
	ID               string   `arg:"" optional:"" help:"The entry's id, as vault list prints it."`
	Return           string   `help:"Instead of one entry, replay the unmirrored records that this mirror's last return has left in the vault, without the output of exactly-once applications." placeholder:"MIRROR"`
	Restore          string   `help:"Instead of one entry, replay the records that this mirror's last restore with --replace removed, without the output of exactly-once applications." placeholder:"MIRROR"`
	Only             []string `help:"With --return or --restore: only this topic, even if the operation advises a review; repeatable." placeholder:"TOPIC"`
	Waiting          bool     `help:"With --return: replay the records that wait, including those that need a review."`
	WithOutput       bool     `help:"With an id, --only or --waiting: also write transactions that are, or may be, the output of exactly-once applications. Those that an application writes again are then there twice."`
	AnyOrder         bool     `help:"Also write records whose keys have changed, which sets a table's rows back, and those that a producer may have sent again."`
	Topic            string   `help:"Destination topic (default: the original)." placeholder:"NAME"`
	Partition        int32    `help:"Destination partition (default: the original)." default:"-1" placeholder:"N"`
	FromOffset       *int64   `help:"Start at this offset of the entry, as vault export prints it." placeholder:"OFFSET"`
	ToOffset         *int64   `help:"Stop before this offset of the entry." placeholder:"OFFSET"`
	Create           bool     `help:"Create the topic if it does not exist."`
	OpenTransactions bool     `help:"Include records of transactions that have no commit or abort marker in the entry."`
	Again            bool     `help:"Repeat a completed replay, writing the records that the topic no longer has, even if their keys may have been deleted."`
	DryRun           bool     `help:"Show what would be written, without writing it."`
	Yes              bool     `short:"y" help:"Do not ask for confirmation."`

	excludeFlags `group:"With --restore:"`

	// purpose and tails are as in replay.Job.
	purpose replay.Purpose
	tails   []status.SavedTail
	exclude *replay.Exclusions
	search  *replay.KeySearch
	// undecided has the entries for which replay.Job.IsUndecided is set.
	undecided map[string]bool
	// progress is where a long read of the topic is reported.
	progress io.Writer
}

func (c *vaultReplayCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	switch {
	case c.Waiting && c.Return == "":
		return fmt.Errorf("%w: --waiting needs --return", cmdenv.ErrUsage)
	case c.WithOutput && c.ID == "" && !c.Waiting && len(c.Only) == 0:
		return fmt.Errorf("%w: --with-output needs an entry's id, --only or --waiting", cmdenv.ErrUsage)
	case c.Restore != "":
		return c.replayRestore(ctx, s)
	case c.excludesAny():
		return fmt.Errorf("%w: the --exclude options apply only with --restore", cmdenv.ErrUsage)
	case c.Return != "" && (c.FromOffset != nil || c.ToOffset != nil):
		return fmt.Errorf("%w: --from-offset and --to-offset apply to one entry, and not with --return", cmdenv.ErrUsage)
	case c.Return != "":
		return c.recover(ctx, s)
	case c.ID == "" || len(c.Only) > 0:
		return fmt.Errorf("%w: name an entry, or a mirror with --return or --restore; "+
			"--only does not apply to an entry", cmdenv.ErrUsage)
	}
	e, err := entryArg{c.Target, c.ID}.entry(ctx, s)
	if err != nil {
		return err
	}
	c.progress = &lockedWriter{to: s.Err}
	out, err := c.replay(ctx, s, e)
	if err != nil {
		return err
	}
	return cmp.Or(c.Print(s.Out, out, func() cmdenv.Table { return replayTable(c.DryRun, out) }), checkCertain(out),
		checkTransactions(out))
}

// replay confirms and carries out the replay of one entry.
func (c *vaultReplayCmd) replay(ctx context.Context, s cmdenv.Streams, e nodeEntry) (out replay.Result, err error) {
	if e.Damaged != "" {
		return out, fmt.Errorf("entry %s can't be read: %s", e.ID, e.Damaged)
	}
	job, err := c.newJob(e)
	if err != nil {
		return out, err
	}
	opts, err := c.ClientOptions()
	if err != nil {
		return out, err
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return out, fmt.Errorf("%w: --bootstrap: %w", cmdenv.ErrUsage, err)
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	job.Connect = opts
	exists, err := c.target(ctx, adm, job)
	if err != nil {
		return out, err
	}
	if err := c.addOrigin(ctx, adm, e, job); err != nil {
		return out, err
	}
	if done := job.Done(); done != nil && exists {
		reportEarlier(s, e.ID, *done)
		if done.Partial {
			fmt.Fprintln(s.Err, "its exactly-once output keeps waiting, and --with-output writes that")
		}
		return c.write(ctx, s, e, job)
	}
	warning := fmt.Sprintf("This appends up to %d records of entry %s to %s-%d. Consumers of the topic will read them.",
		min(e.Records, int64(job.Only.To-job.Only.From)), e.ID, c.Topic, c.Partition)
	if err := cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Topic); err != nil {
		return out, err
	}
	if exists {
		job.Settings, err = c.settingsOf(ctx, adm, e.Topic)
	} else {
		err = createTarget(ctx, s, adm, job)
	}
	if err != nil {
		return out, err
	}
	return c.write(ctx, s, e, job)
}

// newJob describes an entry and the flags. It completes the destination's name in the command too.
func (c *vaultReplayCmd) newJob(e nodeEntry) (*replay.Job, error) {
	job := &replay.Job{
		Purpose: c.purpose, Tails: c.tails, WithOutput: c.WithOutput, IsUndecided: c.undecided[e.ID], Search: c.search,
	}
	job.IsDirected = c.Partition >= 0 || c.Topic != "" && c.Topic != e.Topic
	if c.Topic == "" {
		c.Topic = e.Topic
	}
	if c.Partition < 0 {
		c.Partition = e.Partition
	}
	for _, other := range e.sameLog {
		job.Vault = append(job.Vault, replay.Held{Entry: other.Entry, Open: other.open})
	}
	only, err := c.selected(e.Entry)
	job.Request = replay.Request{
		Entry: e.Entry, Open: e.open, Only: &only, Exclude: c.exclude,
		Bootstrap: strings.Split(c.Bootstrap, ","), Topic: c.Topic, Partition: c.Partition,
		OpenTransactions: c.OpenTransactions, Insist: c.Again, InOrder: !c.AnyOrder, DryRun: c.DryRun,
		Progress: func(at, end types.Offset) {
			fmt.Fprintf(c.progress, "%s-%d: looking for records that are there already, at offset %d of %d\n",
				c.Topic, c.Partition, at, end)
		},
	}
	return job, err
}

func createTarget(ctx context.Context, s cmdenv.Streams, adm *kadm.Client, job *replay.Job) error {
	made, err := adm.CreateTopic(ctx, job.Partition+1, -1, nil, job.Topic)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", job.Topic, err)
	}
	job.TopicID = types.TopicID(made.ID)
	job.Settings = settingsOfNew(made)
	job.Entry.Replays = nil // none has reached the new topic
	fmt.Fprintf(s.Err, "topic %s created with %d partitions\n", job.Topic, job.Partition+1)
	return nil
}

// write runs a job, explains its result and records it.
func (c *vaultReplayCmd) write(ctx context.Context, s cmdenv.Streams, e nodeEntry, job *replay.Job) (replay.Result, error) {
	out, err := job.Run(ctx)
	for _, other := range e.copies {
		if other.Node != e.Node && errors.Is(err, replay.ErrUnreadable) {
			fmt.Fprintf(c.progress, "%s; trying the copy on node %d\n", cmdenv.Escape(err.Error()), other.Node)
			job.Open = other.open
			out, err = job.Run(ctx)
		}
	}
	if err != nil {
		return out.Result, fmt.Errorf("%w (%d records were written; repeat the command to resume)", err, out.Replayed)
	}
	explainOutcome(s, job, out)
	if out.Record == nil {
		return out.Result, nil
	}
	return out.Result, e.noteReplay(ctx, *out.Record)
}

// explainOutcome says what a replay has left out, and why its entry may not count as replayed.
func explainOutcome(s cmdenv.Streams, job *replay.Job, out replay.Outcome) {
	for _, line := range keyNotes(out.Result) {
		fmt.Fprintf(s.Err, "%s-%d: %s\n", out.Topic, out.Partition, line)
	}
	if out.Rewritten > 0 {
		fmt.Fprintf(s.Err, "%s-%d: %s skipped as the output of exactly-once applications, or as failed transactions; "+
			"`tidemark vault export` shows it, and --with-output writes it\n",
			out.Topic, out.Partition, phrase.Count(out.Rewritten, "record"))
	}
	if job.Cluster == replay.UnrelatedCluster {
		fmt.Fprintln(s.Err, "the destination is neither this cluster nor the topic's source, "+
			"so the entry does not count as replayed")
	}
	if out.Unsafe > 0 {
		fmt.Fprintf(s.Err, "%s-%d still has %d of these records at their own offsets; they are not written again\n",
			out.Topic, out.Partition, out.Unsafe)
	}
	if out.Unselected > 0 && job.Purpose == replay.ByID {
		fmt.Fprintf(s.Err, "the offsets leave out %s, so the entry does not count as replayed\n",
			phrase.Count(out.Unselected, "record"))
	}
}

// noteReplay records a replay on every node that has the entry. One is enough, because the ledger informs the others.
func (e *nodeEntry) noteReplay(ctx context.Context, done vault.Replay) error {
	var failures []error
	for _, held := range e.copies {
		if err := held.client.VaultReplayed(ctx, e.ID, done); err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) == len(e.copies) {
		return fmt.Errorf("all records were written, but the vault could not record the replay: %w", errors.Join(failures...))
	}
	return nil
}

// reportEarlier names the replay that leaves nothing to write.
func reportEarlier(s cmdenv.Streams, id string, r vault.Replay) {
	found := "was found in or was replayed into"
	if r.Records == 0 {
		found = "had no record missing from"
	}
	fmt.Fprintf(s.Err, "entry %s %s %s-%d at %s: nothing is written (--again writes what the topic no longer has)\n", id, found, r.Topic, r.Partition, cmdenv.MillisText(int64(r.At)))
}

// selected returns the offsets of an entry that the flags select. An offset outside the entry
// is rejected, because it probably belongs to another partition.
func (c *vaultReplayCmd) selected(e vault.Entry) (batch.Range, error) {
	r := batch.Range{From: e.From, To: e.To}
	if c.FromOffset == nil && c.ToOffset == nil {
		return r, nil
	}
	if c.FromOffset != nil {
		r.From = types.Offset(*c.FromOffset)
	}
	if c.ToOffset != nil {
		r.To = types.Offset(*c.ToOffset)
	}
	if r.From < e.From || r.To > e.To || r.From >= r.To {
		return r, fmt.Errorf("%w: entry %s has the offsets from %d to %d (exclusive) of %s-%d; --from-offset and --to-offset must select some of those",
			cmdenv.ErrUsage, e.ID, e.From, e.To, e.Topic, e.Partition)
	}
	return r, nil
}

// target finds the topic to write into. One that does not exist is an error, unless the command will create it.
func (c *vaultReplayCmd) target(ctx context.Context, adm *kadm.Client, job *replay.Job) (exists bool, err error) {
	topics, err := adm.ListTopics(ctx, c.Topic)
	switch {
	case err != nil:
		return false, fmt.Errorf("topic %s: %w", c.Topic, err)
	case topics.Has(c.Topic):
		job.Partitions = int32(len(topics[c.Topic].Partitions))
		job.TopicID = types.TopicID(topics[c.Topic].ID)
		return true, nil
	case !c.Create:
		return false, fmt.Errorf("there is no topic %s: add --create to create it", c.Topic)
	case c.DryRun:
		return false, fmt.Errorf("there is no topic %s yet; without --dry-run it would be created with %d partitions",
			c.Topic, c.Partition+1)
	}
	return false, nil
}

func replayTable(dryRun bool, results ...replay.Result) cmdenv.Table {
	written := "REPLAYED"
	if dryRun {
		written = "WOULD-REPLAY"
	}
	out := cmdenv.Table{Columns: []string{"ENTRY", "TOPIC", "PARTITION", written, "PRESENT", "ABORTED", "OPEN", "CONTROL", "FIRST-OFFSET", "LAST-OFFSET"}}
	out.Columns = append(out.Columns, "SUPERSEDED", "UNCERTAIN")
	out.Usual = []string{"0", "-1"}
	for _, r := range results {
		out.Rows = append(out.Rows, []string{r.Entry, r.Topic, fmt.Sprint(r.Partition), fmt.Sprint(r.Replayed), fmt.Sprint(r.Present), fmt.Sprint(r.Aborted), fmt.Sprint(r.Open),
			fmt.Sprint(r.Control), fmt.Sprint(r.FirstOffset), fmt.Sprint(r.LastOffset), fmt.Sprint(r.Superseded), fmt.Sprint(r.Uncertain)})
	}
	return out
}
