// Package archivecmd has the commands for the archive in object storage.
package archivecmd

import (
	"fmt"
	"io"

	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/archive/store"
)

// ArchiveCmd is `tidemark archive …`.
type ArchiveCmd struct {
	Verify  verifyCmd  `cmd:"" help:"Read the archive and check that a time can be restored. Needs no node."`
	Rebuild rebuildCmd `cmd:"" help:"Fill an empty cluster with a lost cluster's topics, groups, ACLs and quotas."`
	Prune   pruneCmd   `cmd:"" help:"Delete the objects that have expired. Needs no node."`
}

// location is for the commands that read the bucket themselves, with the caller's AWS credentials.
type location struct {
	URL     string `arg:"" name:"url" help:"The nodes' archive.url."`
	Archive string `help:"The archive's id, if several clusters have written to the URL." placeholder:"ID"`
	Output  string `short:"o" help:"Output format: table, json or yaml." enum:"table,json,yaml" default:"table"`
}

func (l location) open() (bucket.Bucket, error) {
	b, err := store.Open(l.URL)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	return b, nil
}

func printLines(w io.Writer, prefix string, lines ...string) {
	for _, line := range lines {
		fmt.Fprint(w, cmdenv.Wrap(prefix, line))
	}
}
