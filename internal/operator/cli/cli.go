// Package cli is the command line: the grammar, what each command prints, and its exit code.
//
// Commands that change a running node speak to it as anyone could: topic and
// group, user and acl through Kafka's protocol (--bootstrap), mirror, meta, vault and events
// through the HTTP API (--api). serve and standby start a node in this
// process; log reads a folder. Nothing here decides anything about data.
//
// Exit codes: 0 done, 1 failed, 2 usage, 3 a condition wasn't met in time
// (wait, verify). Results go to standard output, everything else to standard
// error. The tests run commands through Main and through scripts in testdata.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"
	"github.com/willabides/kongplete"

	"tidemark/internal/operator/cli/admincmd"
	"tidemark/internal/operator/cli/archivecmd"
	"tidemark/internal/operator/cli/clustercmd"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/cli/devcmd"
	"tidemark/internal/operator/cli/kafkacmd"
	"tidemark/internal/operator/cli/mirrorcmd"
	"tidemark/internal/operator/cli/nodecmd"
)

// Exit codes of the program.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
	exitUnmet  = 3
)

// Streams are where Main reads and writes.
type Streams = cmdenv.Streams

// grammar is the whole command line.
type grammar struct {
	HelpAll helpAllFlag      `help:"Show the help with the rarely needed commands."`
	Version kong.VersionFlag `help:"Print the version and exit."`

	Serve   nodecmd.ServeCmd      `cmd:"" help:"Run a broker node."`
	Standby nodecmd.StandbyCmd    `cmd:"" help:"Run a node that mirrors a Kafka cluster."`
	Mirror  mirrorcmd.MirrorCmd   `cmd:"" help:"Check a mirror, fail over, restore an earlier state, or go back."`
	Topic   admincmd.TopicCmd     `cmd:"" help:"Create, list, describe, alter and delete topics."`
	Group   admincmd.GroupCmd     `cmd:"" help:"Inspect consumer groups and reset their offsets."`
	User    admincmd.UserCmd      `cmd:"" help:"Manage SASL users and passwords."`
	ACL     admincmd.ACLCmd       `cmd:"" name:"acl" help:"List, add and remove ACLs."`
	Cluster clustercmd.ClusterCmd `cmd:"" help:"Manage nodes, upgrades and metadata backups."`
	Vault   mirrorcmd.VaultCmd    `cmd:"" help:"Inspect and replay records saved from log truncations."`
	Archive archivecmd.ArchiveCmd `cmd:"" help:"Verify and prune the archive, or rebuild a cluster from it."`
	Kafka   kafkaCmd              `cmd:"" help:"Let Apache Kafka follow a mirror, or work on its own files."`
	Events  mirrorcmd.EventsCmd   `cmd:"" help:"List truncations, failovers, failures and alerts."`
	Log     nodecmd.LogCmd        `cmd:"" help:"Dump or verify a partition's files."`
	Config  nodecmd.ConfigCmd     `cmd:"" help:"Look up configuration keys."`
	Meta    clustercmd.MetaCmd    `cmd:"" help:"Show the cluster's raw metadata."`
	Sim     devcmd.SimCmd         `cmd:"" help:"Run the deterministic simulator."`
	Demo    devcmd.DemoCmd        `cmd:"" help:"Demonstrate mirroring and failover in one process."`

	PrintVersion versionCmd `cmd:"" name:"version" help:"Print the version."`
}

type versionCmd struct{}

func (versionCmd) Run(s cmdenv.Streams) error {
	_, err := fmt.Fprintln(s.Out, s.Version)
	return err
}

// Main runs one command line (without the program's name) and gives its exit code.
func Main(args []string, s cmdenv.Streams) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return run(ctx, args, s)
}

// exitCode carries an exit out of kong, which calls Exit after --help and --version.
type exitCode int

func run(ctx context.Context, args []string, s cmdenv.Streams) (code int) {
	defer func() {
		if r := recover(); r != nil {
			c, ok := r.(exitCode)
			if !ok {
				panic(r)
			}
			code = int(c)
		}
	}()
	s.Out, s.Err = cmdenv.Safe(s.Out), cmdenv.Safe(s.Err)
	var g grammar
	parser, err := kong.New(&g,
		kong.Name("tidemark"),
		kong.Description(description),
		kong.Writers(s.Out, s.Err),
		kong.Vars{"version": s.Version},
		kong.Exit(func(c int) { panic(exitCode(c)) }),
		kong.UsageOnError(),
		kong.NamedMapper("existingfile", kong.MapperFunc(cmdenv.ExistingFile)),
		kong.NamedMapper("profile", devcmd.ProfileMapper{}),
		kong.Help(printHelp),
		kong.BindTo(ctx, (*context.Context)(nil)),
		kong.Bind(s),
	)
	if err != nil {
		fmt.Fprintln(s.Err, "tidemark:", err)
		return exitFailed
	}
	if os.Getenv("COMP_LINE") != "" { // a shell asks for completions
		kongplete.Complete(parser)
	}
	if len(args) == 0 {
		args = []string{"--help"}
	}
	parsed, err := parser.Parse(args)
	if err == nil {
		err = checkAddressFlags(parsed)
	}
	if err != nil {
		fmt.Fprintln(s.Err, "tidemark:", err)
		fmt.Fprintln(s.Err, "Run tidemark --help, or tidemark COMMAND --help.")
		return exitUsage
	}
	return report(parsed.Run(), s, targetOf(parsed))
}

// targetOf returns the options with which the selected command reaches the admin API, if it has any.
func targetOf(parsed *kong.Context) cmdenv.Target {
	command, ok := parsed.Selected().Target.Addr().Interface().(interface{ Options() cmdenv.Target })
	if !ok {
		return cmdenv.Target{}
	}
	return command.Options()
}

// report says what went wrong, once, and chooses the exit code.
func report(err error, s cmdenv.Streams, t cmdenv.Target) int {
	switch {
	case err == nil:
		return exitDone
	case errors.Is(err, cmdenv.ErrUsage):
		fmt.Fprintln(s.Err, "tidemark:", t.Runnable(strings.TrimPrefix(err.Error(), cmdenv.ErrUsage.Error()+": ")))
		return exitUsage
	case errors.Is(err, cmdenv.ErrUnmet):
		fmt.Fprintln(s.Err, "tidemark:", t.Runnable(err.Error()))
		return exitUnmet
	default:
		fmt.Fprintln(s.Err, "tidemark:", t.Runnable(err.Error()))
		return exitFailed
	}
}

// kafkaCmd is `tidemark kafka …`. A follower shares its code with the commands of a mirror.
type kafkaCmd struct {
	kafkacmd.KafkaCmd
	Follow mirrorcmd.FollowCmd `cmd:"" help:"Let this Kafka follow a mirror, so that a switchover or a failover ends on it."`
}
