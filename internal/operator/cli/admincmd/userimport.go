package admincmd

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/protocol/auth/userimport"
)

type userImportCmd struct {
	cmdenv.Target
	Path    string `arg:"" type:"path" help:"A JAAS or properties file, a copy of __cluster_metadata-0, or the output of kafka-configs.sh --zookeeper --describe --entity-type users."`
	Replace bool   `help:"Overwrite credentials that already exist."`
	DryRun  bool   `help:"Show the result without changing anything."`
}

func (c *userImportCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	found, err := userimport.Read(c.Path)
	for _, w := range found.Warnings {
		fmt.Fprintln(s.Err, "warning:", w)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	hasSource := found.FromPasswords && isStandby(ctx, client)
	if !hasSource || isPreviousRelease(ctx, client) { // nothing would try them
		clear(found.Passwords)
	}
	req := console.UserImport{Replace: c.Replace, DryRun: true, FromPasswords: found.FromPasswords}
	for _, id := range found.IDs() {
		k := found.Credentials[id]
		req.Credentials = append(req.Credentials, console.UserCredential{User: id.User, Mechanism: id.Mechanism,
			Salt: k.Salt, StoredKey: k.StoredKey, ServerKey: k.ServerKey, Iterations: int32(k.Iterations),
			Password: found.Passwords[id.User]})
	}
	// The dry run validates every credential before any is stored.
	done, err := client.ImportUsers(ctx, req)
	if req.DryRun = c.DryRun; err == nil && !c.DryRun {
		done, err = client.ImportUsers(ctx, req)
	}
	if err != nil {
		return err
	}
	table, kept := cmdenv.Table{Columns: []string{"USER", "MECHANISM", "RESULT"}}, 0
	for _, u := range done.Users {
		if table.Rows = append(table.Rows, []string{u.User, u.Mechanism, u.Result}); u.Result == "kept" {
			kept++
		}
	}
	if kept > 0 {
		fmt.Fprintf(s.Err, "warning: existing credentials kept: %d; their passwords may differ from the imported ones, and --replace overwrites them\n", kept)
	}
	isUnconfirmed := func(u console.ImportedUser) bool { return !u.Confirmed }
	if hasSource && slices.ContainsFunc(done.Users, isUnconfirmed) {
		fmt.Fprintln(s.Err, "note: the standby cannot compare some passwords with the source's, which is down or does not know "+
			"those users by SCRAM, so one that the source has already replaced works here")
	}
	if c.DryRun {
		fmt.Fprintln(s.Err, "dry run: nothing was changed")
	}
	return c.Print(s.Out, done, func() cmdenv.Table { return table })
}

// isPreviousRelease reports whether the node is known to reject a request with passwords.
func isPreviousRelease(ctx context.Context, client *console.Client) bool {
	cluster, err := client.Cluster(ctx)
	return err == nil && cluster.Supported[meta.FeatureMetadata].Max < meta.LevelLatest
}

// isStandby reports whether a mirror has not failed over, or the mirrors cannot be listed.
func isStandby(ctx context.Context, client *console.Client) bool {
	mirrors, err := client.Mirrors(ctx)
	return err != nil || slices.ContainsFunc(mirrors, func(m status.Status) bool { return m.State != status.StateStopped })
}
