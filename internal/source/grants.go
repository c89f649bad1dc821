package source

import (
	"fmt"
	"regexp"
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
