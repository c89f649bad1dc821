package cli

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

const description = "A Kafka-compatible broker and disaster-recovery standby for Apache Kafka.\n\n" +
	"Exit codes: 0 done, 1 failed, 2 invalid usage, 3 condition not met."

// helpSection is a heading in a list of commands.
type helpSection struct{ title, commands string }

// helpSections groups the subcommands of a command, by its path.
var helpSections = map[string][]helpSection{
	"": {
		{"Run a node:", "serve standby demo"},
		{"Disaster recovery:", "mirror vault archive kafka events"},
		{"Administration:", "cluster topic group user acl"},
		{"Diagnostics:", "config log meta sim version"},
	},
	"mirror": {
		{"Watch a mirror:", "status check drill verify"},
		{"Take over from the source:", "failover switchover clients positions transactions route"},
		{"Undo a mistake at the source:", "history restore"},
		{"Go back to Apache Kafka:", "return translate fence unfence save-tail"},
		{"Go back to a Tidemark source, or undo a failover:", "preview failback abandon reopen"},
		{"Set up:", "create import-mm2 wait alter start pause resume delete"},
		{"Inspect:", "list describe groups"},
		{"Repair the copy:", "refetch accept-gap accept-removals drop-kept"},
	},
}

// rareCommands are listed only by --help-all, by their parent's path. The screen names them when they are needed.
var rareCommands = map[string]string{
	"":       "log meta sim",
	"mirror": "preview start abandon reopen refetch accept-gap accept-removals drop-kept save-tail translate unfence route",
}

type helpAllFlag bool

// BeforeReset prints the help before kong checks the arguments.
func (helpAllFlag) BeforeReset(ctx *kong.Context) error {
	if err := ctx.PrintUsage(false); err != nil {
		return err
	}
	ctx.Exit(exitDone)
	return nil
}

// hideRare leaves out the flags that a command rejects, and without --help-all its rare subcommands.
func hideRare(ctx *kong.Context, node *kong.Node) {
	path := commandPath(node)
	for _, flag := range node.Flags {
		flag.Hidden = flag.Hidden || slices.Contains(RejectedFlags(path), flag.Name)
	}
	if slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == "help-all" }) {
		return
	}
	for _, child := range node.Children {
		child.Hidden = child.Hidden || slices.Contains(strings.Fields(rareCommands[path]), child.Name)
	}
}

// helpExamples holds example arguments for a command, by its path.
var helpExamples = map[string][]string{
	"serve": {"--data-dir ./data", "--config server.properties --node-id 2 --join n1:9644"},
	"standby": {"--source kafka1:9092 --data-dir ./data",
		"--config server.properties --source kafka1:9093 --source-config client.properties"},
	"mirror create":       {"dr --source kafka1:9092 --topics 'orders.*'"},
	"mirror status":       {"standby --watch", "standby -o json"},
	"mirror wait":         {"standby --max-lag 1000 --timeout 1h"},
	"mirror verify":       {"standby --report audit.json"},
	"mirror failover":     {"standby --dry-run", "standby", "standby --topic orders --yes"},
	"mirror failback":     {"standby-back --plan 3f09ce0f0b0b", "standby --rollback"},
	"mirror switchover":   {"standby --reverse --timeout 5m"},
	"mirror translate":    {"standby orders:0:1200 orders:1:980"},
	"mirror return":       {"standby --admin-config admin.properties --dry-run", "standby --rebuild orders --append clicks", "standby --to new-kafka:9092"},
	"mirror history":      {"standby"},
	"mirror restore":      {"standby --at 90m --topic orders --prefix old.", "standby --at 90m --to-source --replace orders --dry-run", "standby --to-source --finish"},
	"mirror drill":        {"standby friday", "delete friday"},
	"vault replay":        {"100-105-63989bff3337 --topic recovered --create", "100-105-63989bff3337 --from-offset 103"},
	"kafka truncate":      {"standby --log-dirs /var/lib/kafka --dry-run", "standby --status"},
	"archive verify":      {"s3://backups/kafka --at 72h"},
	"archive rebuild":     {"--dry-run", "--at 2026-03-01T08:00:00Z --topic 'orders.*'"},
	"archive prune":       {"s3://backups/kafka --window 720h --dry-run"},
	"kafka convert":       {"--kafka-version 4.4 --dry-run", "--kafka-version 4.4 --drill friday", "--undo"},
	"events":              {"--since 1h --kind CUT", "--watch"},
	"topic create":        {"orders -p 6 -r 3 -c min.insync.replicas=2"},
	"group reset-offsets": {"billing --to earliest --dry-run"},
	"acl add":             {"--allow-principal User:alice --producer --topic orders"},
	"cluster restore":     {"metadata.backup --config server.properties"},
}

// printHelp lists one level of commands, in sections, and adds examples. Sections are assigned
// here rather than by struct tags because kong would pass a tag on to all subcommands.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	node := ctx.Selected()
	if node == nil {
		node = ctx.Model.Node
	}
	hideRare(ctx, node)
	// Kong would print the title of a section even if all of its commands are hidden.
	node.Children = slices.DeleteFunc(node.Children, func(child *kong.Node) bool { return child.Hidden })
	path := commandPath(node)
	var order []string
	for _, section := range helpSections[path] {
		names := strings.Fields(section.commands)
		order = append(order, names...)
		for _, child := range node.Children {
			if slices.Contains(names, child.Name) {
				child.Group = &kong.Group{Key: section.title, Title: section.title}
			}
		}
	}
	slices.SortStableFunc(node.Children, func(a, b *kong.Node) int {
		return slices.Index(order, a.Name) - slices.Index(order, b.Name)
	})
	if examples := helpExamples[path]; len(examples) > 0 {
		prefix := "\n  tidemark " + path + " "
		node.Detail += "\n\nExamples:\n" + prefix + strings.Join(examples, prefix)
	}
	options.Compact, options.NoExpandSubcommands = true, true
	return kong.DefaultHelpPrinter(options, ctx)
}

// commandPath is a command's name as it is typed.
func commandPath(node *kong.Node) string {
	if node.Parent == nil {
		return ""
	}
	return strings.TrimSpace(commandPath(node.Parent) + " " + node.Name)
}
