package health

import (
	"fmt"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/auth/tlsconfig"
)

// expiryNotice is how long before its end a certificate becomes a warning.
const expiryNotice = 30 * 24 * time.Hour

// Interface is one use of TLS.
type Interface struct {
	Name            string
	Stores          *tlsconfig.Config
	VerifiesClients bool
	// Fix says how its certificates are renewed.
	Fix string
}

// Notes reports the certificate that ends first.
func (i Interface) Notes(node types.BrokerID, now time.Time) []verdict.Note {
	first := i.Stores.FirstToExpire(i.VerifiesClients)
	if first == nil {
		return nil
	}
	if first.NotAfter.Sub(now) > expiryNotice {
		return []verdict.Note{{Area: verdict.Certificates, Level: verdict.Pass, Detail: "none expires within 30 days"}}
	}
	level, tense := verdict.Warn, "expires"
	if now.After(first.NotAfter) {
		level, tense = verdict.Fail, "expired"
	}
	return []verdict.Note{{Area: verdict.Certificates, Level: level, ID: i.Name + "-" + tense, Fix: i.Fix,
		Detail: fmt.Sprintf("node %d, %s: the certificate %.100q %s at %s",
			node, i.Name, first.Subject.String(), tense, first.NotAfter.UTC().Format(time.RFC3339))}}
}

// PEMInterfaces returns those of the admin API and the quorum that use TLS. It leaves out one with
// unreadable files, because the node does not start such an interface.
func PEMInterfaces(c *config.Broker) (list []Interface) {
	add := func(name, prefix, certificate, key, trusted string) {
		stores, err := tlsconfig.NewClient(map[string]string{
			"ssl.keystore.location": certificate, "ssl.key.location": key, "ssl.truststore.location": trusted,
		})
		if err == nil && certificate != "" {
			list = append(list, Interface{Name: name, Stores: stores,
				Fix: "renew it in the files of " + prefix + ".ssl.*, which the node reloads"})
		}
	}
	add("admin-api", "http", c.HTTPSSLKeystoreLocation, c.HTTPSSLKeyLocation, c.HTTPSSLTruststoreLocation)
	add("quorum", "metadata", c.MetadataSSLKeystoreLocation, c.MetadataSSLKeyLocation, c.MetadataSSLTruststoreLocation)
	return list
}
