package source

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Resource is the kafka-acls.sh option that names what an ACL applies to.
type Resource string

// ClusterResource is the cluster itself.
const ClusterResource Resource = "--cluster"

// TopicResource names one topic, or all with "*".
func TopicResource(name string) Resource { return Resource("--topic " + ShellWord(name)) }

// Resources names several resources of a kind, such as "topic" or "group".
func Resources(kind string, names []string) Resource {
	var options []string
	for _, name := range names {
		separator := " "
		if strings.HasPrefix(name, "-") {
			separator = "="
		}
		options = append(options, "--"+kind+separator+ShellWord(name))
	}
	return Resource(strings.Join(options, " "))
}

// NamesPerGrant bounds the resources in one command.
const NamesPerGrant = 20

// WildcardCaveat accompanies every grant on all resources of a kind. Under that setting, a resource
// is open only while no ACL matches it.
const WildcardCaveat = "a grant on '*' locks other users out if allow.everyone.if.no.acl.found is true"

// Denied names resources that the source has denied, as the end of a command. They are closed
// already, so unlike a grant on a wildcard, a grant on them takes nothing from other users.
func Denied(kind string, names []string) Resource {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	on := Resources(kind, names[:min(len(names), NamesPerGrant)])
	if more := len(names) - NamesPerGrant; more > 0 {
		on += Resource(fmt.Sprintf("  # and %d more; %s", more, WildcardCaveat))
	}
	return on
}

// Principal returns the mirror's principal at the source. Without SASL the broker
// derives it from a certificate by rules unknown here, so a placeholder is returned.
func (c *Config) Principal() string {
	switch {
	case c.SASL != nil && c.SASL.User() != "":
		return "User:" + c.SASL.User()
	case c.TLS != nil, c.SASL != nil:
		return unknownPrincipal
	}
	return "User:ANONYMOUS"
}

const unknownPrincipal = "User:MIRROR_PRINCIPAL"

// KnowsPrincipal reports whether Principal returns the real name.
func (c *Config) KnowsPrincipal() bool { return c.Principal() != unknownPrincipal }

// GrantCommand returns the command that allows the mirror an operation at the source.
func (c *Config) GrantCommand(operation string, on Resource) string {
	return fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --command-config admin.properties --add --allow-principal %s --operation %s %s",
		ShellWord(strings.Join(c.Bootstrap, ",")), ShellWord(c.Principal()), operation, on)
}

var plainWord = regexp.MustCompile(`^[\w.,:@=/-]+$`)

// ShellWord quotes s for a POSIX shell, because operators paste these commands.
func ShellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
