package mirrorconfig

import (
	"strings"

	"tidemark/internal/core/meta"
)

// AdminFile stands in a printed command for the client properties of a Kafka user who may write.
const AdminFile = "admin.properties"

// IsSecured reports whether a mirror's source needs TLS or SASL.
func IsSecured(rec *meta.MirrorRecord) bool {
	protocol := rec.ClientConfig["security.protocol"]
	return protocol != "" && !strings.EqualFold(protocol, "PLAINTEXT")
}

// AdminOption ends a printed command that changes the source. At a secured one, the mirror's own user only reads.
func AdminOption(secured bool) string {
	if secured {
		return " --admin-config " + AdminFile
	}
	return ""
}
