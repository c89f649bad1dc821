package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// cmdenv.Target has the flags of both ways to reach a cluster, and most commands use one of them.
var (
	kafkaFlags = []string{"bootstrap", "command-config"}
	apiFlags   = []string{"api", "token-file", "ca-file"}
)

// RejectedFlags returns the flags of the other way, for a command line that begins with the command's name.
func RejectedFlags(line string) []string {
	is := func(commands ...string) bool {
		return slices.ContainsFunc(commands, func(c string) bool { return strings.HasPrefix(line+" ", c+" ") })
	}
	switch {
	case is("vault replay", "vault export", "mirror return", "mirror transactions replay", "cluster rebalance"):
		return nil
	case is("mirror", "vault", "archive", "kafka", "events", "cluster", "meta", "user import"):
		return kafkaFlags
	case is("topic", "group", "user", "acl"):
		return apiFlags
	}
	return nil
}

// checkAddressFlags allows values from the environment, which are meant for other commands too.
func checkAddressFlags(parsed *kong.Context) error {
	path := commandPath(parsed.Selected())
	for _, given := range parsed.Path {
		if given.Flag != nil && slices.Contains(RejectedFlags(path), given.Flag.Name) {
			return fmt.Errorf("unknown flag --%s for %s", given.Flag.Name, path)
		}
	}
	return nil
}
