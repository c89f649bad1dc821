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
func TopicResource(name string) Resource { return Resource("--topic " + shellWord(name)) }

// Principal returns the mirror's principal at the source. Without SASL the broker
// derives it from a certificate by rules unknown here, so a placeholder is returned.
func (c *Config) Principal() string {
	switch {
	case c.SASL != nil && c.SASL.User() != "":
		return "User:" + c.SASL.User()
	case c.TLS != nil, c.SASL != nil:
		return "User:MIRROR_PRINCIPAL"
	}
	return "User:ANONYMOUS"
}

// GrantCommand returns the command that allows the mirror an operation at the source.
func (c *Config) GrantCommand(operation string, on Resource) string {
	return fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --command-config admin.properties --add --allow-principal %s --operation %s %s",
		shellWord(strings.Join(c.Bootstrap, ",")), shellWord(c.Principal()), operation, on)
}

var plainWord = regexp.MustCompile(`^[\w.,:@=/-]+$`)

// shellWord quotes s for a POSIX shell, because operators paste these commands.
func shellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
