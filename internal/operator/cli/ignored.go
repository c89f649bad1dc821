package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Most commands accept the flags of both ways to reach a cluster, and use one of them.
var (
	kafkaFlags = []string{"bootstrap", "command-config"}
	apiFlags   = []string{"api", "token-file", "ca-file"}
)

// ignoredFlags returns the flags that a command accepts without using them, and the flag that names its cluster.
func ignoredFlags(path string) (ignored []string, used string) {
	first, _, _ := strings.Cut(path, " ")
	switch {
	case slices.Contains([]string{"vault replay", "vault export", "mirror transactions replay", "cluster rebalance"}, path):
		return nil, ""
	case path == "user import":
		return kafkaFlags, "api"
	case slices.Contains([]string{"topic", "group", "user", "acl"}, first):
		return apiFlags, "bootstrap"
	case slices.Contains([]string{"mirror", "vault", "archive", "kafka", "events", "cluster", "meta"}, first):
		return kafkaFlags, "api"
	}
	return nil, ""
}

// warnOfIgnoredFlags leaves out values from the environment, which are meant for other commands too.
func warnOfIgnoredFlags(w io.Writer, parsed *kong.Context) {
	path := commandPath(parsed.Selected())
	ignored, used := ignoredFlags(path)
	for _, given := range parsed.Path {
		if given.Flag != nil && slices.Contains(ignored, given.Flag.Name) {
			fmt.Fprintf(w, "Warning: %s ignores --%s. It acts on the cluster at --%s.\n", path, given.Flag.Name, used)
		}
	}
}
