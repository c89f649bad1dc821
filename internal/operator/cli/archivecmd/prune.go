package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/archive/bucket"
)

type pruneCmd struct {
	location
	Window time.Duration `help:"How far back times must stay restorable." default:"720h"`
	DryRun bool          `help:"Only show what would be deleted."`
	Yes    bool          `short:"y" help:"Do not ask for confirmation."`
}

func (c *pruneCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if c.Window <= 0 {
		return fmt.Errorf("%w: --window must be positive, such as 720h for 30 days", cmdenv.ErrUsage)
	}
	b, err := c.open()
	if err != nil {
		return err
	}
	ids, err := c.archives(ctx, b)
	if err != nil {
		return err
	}
	cutoff := types.Millis(time.Now().Add(-c.Window).UnixMilli())
	if !c.DryRun {
		if err := cmdenv.Confirm(s, c.Yes, "This permanently deletes what is needed only for times before "+status.TimeText(cutoff)+".", "prune"); err != nil {
			return err
		}
	}
	results, err := c.prune(ctx, b, ids, cutoff)
	if len(results) == 0 {
		return err
	}
	for _, r := range results {
		if r.Damage != "" {
			err = errors.Join(err, fmt.Errorf("older objects were kept, because %s; run `tidemark archive verify %s`", r.Damage, c.URL))
		}
		if r.Failed > 0 {
			err = errors.Join(err, fmt.Errorf("cannot delete %s, such as %s; check the permissions, and that Object Lock's period is not longer than the window", phrase.Count(r.Failed, "object"), r.Error))
		}
	}
	return errors.Join(cmdenv.Target{Output: c.Output}.Print(s.Out, results, func() cmdenv.Table { return c.table(results) }), err)
}

// archives returns the ids of those to prune.
func (c *pruneCmd) archives(ctx context.Context, b bucket.Bucket) ([]string, error) {
	ids, err := b.Dirs(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list the archive: %w", err)
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return !catalog.IsArchiveID(id) || c.Archive != "" && id != c.Archive })
	if len(ids) == 0 {
		return nil, errors.New("there is no such archive at that URL")
	}
	return ids, nil
}

func (c *pruneCmd) prune(ctx context.Context, b bucket.Bucket, ids []string, cutoff types.Millis) (results []archive.Pruned, err error) {
	for _, id := range ids {
		ix, err := archive.List(ctx, b, id)
		if err != nil {
			return results, err
		}
		result, err := ix.Prune(ctx, cutoff, c.DryRun)
		results = append(results, result)
		if err != nil {
			return results, err
		}
	}
	return results, nil
}

func (c *pruneCmd) table(results []archive.Pruned) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"ARCHIVE", "KEPT-FROM", "DELETED", "SIZE"}}
	if c.DryRun {
		t.Columns[2] = "WOULD-DELETE"
	}
	for _, r := range results {
		kept := "everything"
		if r.KeptFrom > 0 {
			kept = status.TimeText(r.KeptFrom)
		}
		t.Rows = append(t.Rows, []string{r.Archive, kept, fmt.Sprint(r.Objects), cmdenv.BytesText(r.Bytes)})
	}
	return t
}
