package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/storage/vault"
)

// VaultCmd is `tidemark vault …`.
type VaultCmd struct {
	List   vaultListCmd   `cmd:"" help:"List records saved from log truncations on all nodes."`
	Show   vaultShowCmd   `cmd:"" help:"Show one entry's manifest."`
	Export vaultExportCmd `cmd:"" help:"Write one entry's records to standard output, or to a topic."`
	Replay vaultReplayCmd `cmd:"" help:"Produce an entry's records to a topic. Repeating it creates no duplicates."`
	Purge  vaultPurgeCmd  `cmd:"" help:"Permanently delete entries."`
}

// nodeEntry is a vault entry and the node that keeps it.
type nodeEntry struct {
	vault.Entry
	Node    types.BrokerID  `json:"node"`
	client  *console.Client // the node's API
	copies  []nodeEntry     // the same entry on every node, including this one
	sameLog []nodeEntry     // the entries from the same partition of the same topic id
}

// vaultEntries lists the vaults of all nodes, oldest entry first, and tells how full they are.
func vaultEntries(ctx context.Context, t cmdenv.Target, s cmdenv.Streams) ([]nodeEntry, []string, error) {
	list := []nodeEntry{}
	var usage []string
	err := t.EachNode(ctx, s, func(id types.BrokerID, cl *console.Client) error {
		l, err := cl.Vault(ctx)
		if err != nil {
			return err
		}
		for _, e := range l.Entries {
			list = append(list, nodeEntry{Entry: e, Node: id, client: cl})
		}
		usage = append(usage, usageText(id, l.Usage))
		return nil
	})
	slices.SortStableFunc(list, func(a, b nodeEntry) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.ID, b.ID)) })
	shareStates(list)
	shareReplays(list)
	noteSameLog(list)
	return list, usage, err
}

// shareStates lets a copy count as owed if any node says so, and otherwise as replayed if any does. A node may have
// outdated metadata, or have missed a replay before release 0.7.0.
func shareStates(list []nodeEntry) {
	shared := map[string]vault.State{}
	for i := range list {
		e := &list[i].Entry
		if e.State == "" { // the node's release has no ledger
			e.State = ledger.StateOf(meta.Empty(""), true, e)
		}
		if e.State == vault.StateOwed || e.State == vault.StateReplayed && shared[e.ID] == "" {
			shared[e.ID] = e.State
		}
	}
	for i, e := range list {
		list[i].State = cmp.Or(shared[e.ID], e.State)
	}
}

// shareReplays gives each copy of an entry the other copies, their replays and their verdict, which a node misses while it is down.
func shareReplays(list []nodeEntry) {
	all := map[string][]vault.Replay{}
	copies := map[string][]nodeEntry{}
	for _, e := range list {
		copies[e.ID] = append(copies[e.ID], e)
		for _, r := range e.Replays {
			if !slices.ContainsFunc(all[e.ID], func(o vault.Replay) bool {
				return o.Topic == r.Topic && o.TopicID == r.TopicID && o.Partition == r.Partition
			}) {
				all[e.ID] = append(all[e.ID], r)
			}
		}
	}
	for i := range list {
		for _, other := range copies[list[i].ID] {
			if other.Retries.IsFinal() {
				list[i].Retries = other.Retries
			}
		}
		list[i].Replays = all[list[i].ID]
		list[i].copies = copies[list[i].ID]
	}
}

func usageText(id types.BrokerID, u vault.Usage) string {
	line := fmt.Sprintf("node %d keeps %s in %d entries", id, cmdenv.BytesText(u.Bytes), u.Entries)
	switch {
	case u.MaxBytes == 0:
		line += ", with a limit of 0 (vault.max.bytes)"
	case u.MaxBytes > 0:
		line += fmt.Sprintf(", %.0f%% of %s (vault.max.bytes)", 100*float64(u.Bytes)/float64(u.MaxBytes), cmdenv.BytesText(u.MaxBytes))
	}
	if u.DroppedRecords > 0 {
		line += fmt.Sprintf("; %d uncommitted records were dropped since startup because the vault was full", u.DroppedRecords)
	}
	return line
}

// entry finds an entry on whichever node keeps it; replicas that made the same cut each keep one.
func (a entryArg) entry(ctx context.Context, s cmdenv.Streams) (nodeEntry, error) {
	list, _, err := vaultEntries(ctx, a.Target, s)
	if err != nil {
		return nodeEntry{}, err
	}
	for _, e := range list {
		if e.ID == a.ID {
			return e, nil
		}
	}
	return nodeEntry{}, fmt.Errorf("no vault entry %q on any reachable node (see tidemark vault list)", a.ID)
}

type vaultListCmd struct {
	cmdenv.Target
	Topic string `help:"Only entries of this topic." placeholder:"NAME"`
}

func (c *vaultListCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	list, usage, err := vaultEntries(ctx, c.Target, s)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(e nodeEntry) bool { return c.Topic != "" && e.Topic != c.Topic })
	table := vaultTable
	if c.IsBrief() {
		table = briefVaultTable
	}
	if err := c.Print(s.Out, list, func() cmdenv.Table { return table(list) }); err != nil {
		return err
	}
	if c.Output == "table" || c.Output == "wide" {
		fmt.Fprintln(s.Err, strings.Join(usage, "\n"))
	}
	return nil
}

// briefVaultTable has one row for all copies of an entry, with the newest entry first.
func briefVaultTable(entries []nodeEntry) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"ID", "PARTITION", "CAUSE", "RECORDS", "AT", "NODES", "STATE"}, Limit: statusRows}
	const nodes, state = 5, 6
	rows := map[string][]string{}
	for _, e := range slices.Backward(entries) {
		row := rows[e.ID]
		if row == nil {
			row = []string{e.ID, fmt.Sprintf("%s-%d", e.Topic, e.Partition), string(e.Cause), fmt.Sprint(e.Records),
				cmdenv.MillisText(int64(e.At)), "", "-"}
			rows[e.ID], out.Rows = row, append(out.Rows, row)
		}
		row[nodes] = strings.TrimSuffix(fmt.Sprintf("%d,%s", e.Node, row[nodes]), ",")
		switch {
		case e.Damaged != "":
			row[state] = "DAMAGED"
		case row[state] != "-":
		case e.IsProtected():
			row[state] = "protected"
		case e.State != vault.StateSaved:
			row[state] = string(e.State)
		}
	}
	return out
}

func vaultTable(entries []nodeEntry) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"ID", "TOPIC", "PARTITION", "CAUSE", "FROM", "TO", "RECORDS", "BYTES", "AT", "NODE", "REPLAYED-TO", "REQUIRED-BY", "PROTECTED", "COMMITTED", "NOTE", "DAMAGED"}, WideFrom: 13}
	for _, e := range entries {
		var to []string
		for _, r := range e.Replays {
			name := fmt.Sprintf("%s-%d", r.Topic, r.Partition)
			if r.Partial {
				name += "(partly)"
			}
			to = append(to, name)
		}
		protected := "-"
		if e.IsProtected() {
			protected = "yes"
		}
		out.Rows = append(out.Rows, []string{e.ID, e.Topic, fmt.Sprint(e.Partition), string(e.Cause), fmt.Sprint(e.From), fmt.Sprint(e.To), fmt.Sprint(e.Records), cmdenv.BytesText(e.Bytes),
			cmdenv.MillisText(int64(e.At)), fmt.Sprint(e.Node), cmdenv.OrDash(strings.Join(slices.Compact(to), ",")),
			cmdenv.OrDash(string(e.OrderedBy)), protected, fmt.Sprint(e.BelowHighWatermark),
			cmdenv.OrDash(e.Note), cmdenv.OrDash(e.Damaged)})
	}
	return out
}

// entryArg names one entry.
type entryArg struct {
	cmdenv.Target
	ID string `arg:"" help:"The entry's id, as vault list prints it."`
}

type vaultShowCmd struct{ entryArg }

func (c *vaultShowCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	e, err := c.entry(ctx, s)
	if err != nil {
		return err
	}
	if c.Output == "table" || c.Output == "wide" {
		c.Output = "yaml" // one manifest reads best as one
	}
	return c.Print(s.Out, e, nil)
}

type vaultExportCmd struct {
	cmdenv.Target
	ID      string   `arg:"" optional:"" help:"The entry's id, as vault list prints it."`
	Restore string   `help:"Instead of one entry, print the records that vault replay --restore would write for this mirror." placeholder:"MIRROR"`
	Return  string   `help:"Instead of one entry, print the records that wait after this mirror's last return." placeholder:"MIRROR"`
	Only    []string `help:"With --return or --restore: only this topic; repeatable." placeholder:"TOPIC"`
	Format  string   `help:"json (one record per line) or segments (raw batches)." enum:"json,segments" default:"json"`
	ToTopic string   `help:"Replay the records to this topic instead, creating it if needed." placeholder:"NAME"`
}

func (c *vaultExportCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	switch {
	case c.Return != "":
		return c.exportWaiting(ctx, s)
	case c.Restore != "":
		return c.exportRestore(ctx, s)
	case c.ID == "" || len(c.Only) > 0:
		return fmt.Errorf("%w: name an entry, or a mirror with --return or --restore; "+
			"--only does not apply to an entry", cmdenv.ErrUsage)
	}
	e, err := entryArg{Target: c.Target, ID: c.ID}.entry(ctx, s)
	if err != nil {
		return err
	}
	if c.ToTopic != "" {
		r := vaultReplayCmd{Target: c.Target, ID: c.ID, Topic: c.ToTopic, Partition: -1, Create: true, Yes: true}
		r.AnyOrder = c.ToTopic != e.Topic // an export has every record
		return r.Run(ctx, s)
	}
	export := func(w io.Writer) error { return e.client.VaultExport(ctx, c.ID, vault.Format(c.Format), w) }
	switch {
	case vault.Format(c.Format) == vault.JSONLines:
		return cmdenv.Stream(s.Out, export)
	case s.OutTerminal:
		return fmt.Errorf("%w: --format segments writes binary data; redirect the output to a file", cmdenv.ErrUsage)
	}
	return export(cmdenv.Raw(s.Out))
}

// exportRecords prints the records that a request selects.
func exportRecords(ctx context.Context, s cmdenv.Streams, r replay.Request) error {
	return cmdenv.Stream(s.Out, func(w io.Writer) error { return replay.Export(ctx, r, w) })
}

type vaultPurgeCmd struct {
	cmdenv.Target
	ID        []string      `arg:"" optional:"" help:"The entries' ids, as vault list prints them."`
	Return    string        `help:"Waive the records that wait after this mirror's last return, and remove the other entries of its incident." placeholder:"MIRROR"`
	Topic     string        `help:"All entries of this topic." placeholder:"NAME"`
	OlderThan time.Duration `help:"Only entries older than this." placeholder:"DURATION"`
	Replayed  bool          `help:"Only entries that have been replayed or returned."`
	Force     bool          `help:"Also delete protected entries, which may be the only copy of their records, and give up named ones that no node has any longer."`
	DryRun    bool          `help:"Show what would be deleted, without deleting it."`
	Yes       bool          `short:"y" help:"Do not ask for confirmation."`
}

func (c *vaultPurgeCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	if c.Return != "" {
		return c.purgeIncident(ctx, s)
	}
	if len(c.ID) == 0 && c.Topic == "" && c.OlderThan == 0 && !c.Replayed {
		return fmt.Errorf("%w: name entries, or choose them with --return, --topic, --older-than or --replayed", cmdenv.ErrUsage)
	}
	return c.purge(ctx, s)
}

// purge confirms and removes the entries that the flags select.
func (c *vaultPurgeCmd) purge(ctx context.Context, s cmdenv.Streams) error {
	all, _, err := vaultEntries(ctx, c.Target, s)
	if err != nil {
		return err
	}
	vanished, err := c.vanished(all)
	if err != nil {
		return err
	}
	list, err := c.chosen(append(vanished, all...))
	if err != nil {
		return err
	}
	if err := c.checkProtected(list); err != nil && c.DryRun {
		fmt.Fprintln(s.Err, "the purge would be rejected:", err)
	} else if err != nil {
		return err
	}
	var bytes int64
	for _, e := range list {
		bytes += e.Bytes
	}
	if c.DryRun {
		fmt.Fprintf(s.Err, "would remove %d entries, %s; nothing was changed\n", len(list), cmdenv.BytesText(bytes))
		return c.Print(s.Out, list, func() cmdenv.Table { return vaultTable(list) })
	}
	if len(list) == 0 {
		fmt.Fprintln(s.Err, "there is nothing to purge")
		return nil
	}
	word := fmt.Sprintf("purge %d", len(list))
	if len(list) == 1 {
		word = list[0].ID
	}
	warning := fmt.Sprintf("This permanently removes %d entries (%s) from the vault.", len(list), cmdenv.BytesText(bytes))
	if slices.ContainsFunc(list, func(e nodeEntry) bool { return e.IsProtected() || e.State == vault.StateSaved }) {
		warning += " Records that have not been replayed may exist nowhere else."
	}
	if err := cmdenv.Confirm(s, c.Yes, warning, word); err != nil {
		return err
	}
	for _, e := range list {
		// A node may not know yet that another has recorded the entry's replay.
		err := e.client.VaultPurge(ctx, e.ID, c.Force || e.State == vault.StateReplayed)
		if err != nil && e.Node == types.NoBroker {
			return fmt.Errorf("no vault entry %q on any reachable node: %w", e.ID, err)
		}
		if err != nil {
			return fmt.Errorf("node %d: %w", e.Node, err)
		}
		fmt.Fprintf(s.Out, "purged %s\n", e.ID)
	}
	if len(list) > 1 {
		fmt.Fprintf(s.Err, "removed %d entries, %s, counting each node's copy\n", len(list), cmdenv.BytesText(bytes))
	}
	return nil
}

// vanished stands in for the named entries that no node has, which --force gives up if they are still owed. They must be
// purged first, so that a mistyped id fails before any records are deleted.
func (c *vaultPurgeCmd) vanished(all []nodeEntry) (list []nodeEntry, err error) {
	if !c.Force || c.DryRun {
		return nil, nil
	}
	cl, err := c.Client()
	for _, id := range c.ID {
		if !slices.ContainsFunc(all, func(e nodeEntry) bool { return e.ID == id }) {
			list = append(list, nodeEntry{Entry: vault.Entry{ID: id}, Node: types.NoBroker, client: cl})
		}
	}
	return list, err
}

// checkProtected rejects a purge of protected entries without --force.
func (c *vaultPurgeCmd) checkProtected(list []nodeEntry) error {
	var names []string
	for _, e := range list {
		if e.IsProtected() && !c.Force {
			names = append(names, fmt.Sprintf("%s (%s-%d, %s)", e.ID, e.Topic, e.Partition, e.Cause))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("these entries may be the only copy of their records: %s; replay them, leave them out with --replayed, or delete them with --force", phrase.Names(names))
}

// chosen are the entries to purge; an id that isn't there is an error.
func (c *vaultPurgeCmd) chosen(all []nodeEntry) ([]nodeEntry, error) {
	var missing []error
	for _, id := range c.ID {
		if !slices.ContainsFunc(all, func(e nodeEntry) bool { return e.ID == id }) {
			missing = append(missing, fmt.Errorf("no vault entry %q on any reachable node", id))
		}
	}
	before := types.Millis(time.Now().Add(-c.OlderThan).UnixMilli())
	list := slices.DeleteFunc(all, func(e nodeEntry) bool {
		return (len(c.ID) > 0 && !slices.Contains(c.ID, e.ID)) || (c.Topic != "" && e.Topic != c.Topic) || (c.OlderThan > 0 && e.At >= before) ||
			(c.Replayed && e.State != vault.StateReplayed)
	})
	return list, errors.Join(missing...)
}

// open gives an entry's raw batches, each time anew.
func (e *nodeEntry) open(ctx context.Context) (io.ReadCloser, error) {
	return e.client.VaultOpen(ctx, e.ID)
}
