package source

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// NeedsLevel5 returns a key of valid properties that a node below feature level 5 could not
// use, or "" if there is none.
func NeedsLevel5(props map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if !slices.Contains(unusedKeys, key) && (!slices.Contains(usedKeys, key) || props[key] != "" && !readableBelowLevel5(props, key)) {
			return key
		}
	}
	for _, n := range new(Config).numbers() {
		if v, err := strconv.ParseInt(properties.Trim(props[n.key]), 10, 64); err == nil && (v < n.min || v > n.max) {
			return n.key
		}
	}
	return ""
}

func readableBelowLevel5(props map[string]string, key string) bool {
	value, protocol := props[key], strings.ToUpper(props["security.protocol"])
	content := []byte(value)
	if strings.HasSuffix(key, ".location") && strings.Contains(protocol, "SSL") {
		content, _ = properties.ReadBytes(value)
	}
	var err error
	switch key {
	case jaasKey:
		login, _ := jaas.Parse(value)
		return strings.Contains(protocol, "SASL") && login.Serves("PLAIN") && login.Module == jaas.ModuleFor(mechanismOf(trimmed(props)))
	case "ssl.keystore.type", "ssl.truststore.type":
		return strings.EqualFold(properties.Trim(value), "PEM")
	case "ssl.enabled.protocols":
		return !slices.ContainsFunc(properties.List(value), func(v string) bool { return v != "TLSv1.2" && v != "TLSv1.3" })
	case "ssl.truststore.location", "ssl.truststore.certificates":
		return x509.NewCertPool().AppendCertsFromPEM(content)
	case "ssl.keystore.location":
		_, err = tls.X509KeyPair(content, content)
	case "ssl.keystore.key":
		_, err = tls.X509KeyPair([]byte(props["ssl.keystore.certificate.chain"]), content)
	}
	return err == nil
}
