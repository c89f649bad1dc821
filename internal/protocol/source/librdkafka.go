package source

import (
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// librdkafkaNames maps librdkafka's keys to Java's.
var librdkafkaNames = map[string]string{
	"metadata.broker.list":           "bootstrap.servers",
	"fetch.wait.max.ms":              "fetch.max.wait.ms",
	"fetch.message.max.bytes":        "max.partition.fetch.bytes",
	"sasl.mechanisms":                "sasl.mechanism",
	"sasl.oauthbearer.client.id":     "sasl.oauthbearer.client.credentials.client.id",
	"sasl.oauthbearer.client.secret": "sasl.oauthbearer.client.credentials.client.secret",
	"ssl.ca.location":                "ssl.truststore.location",
	"ssl.ca.pem":                     "ssl.truststore.certificates",
	"ssl.certificate.location":       "ssl.keystore.location",
	"ssl.certificate.pem":            "ssl.keystore.certificate.chain",
	"ssl.key.pem":                    "ssl.keystore.key",
}

// librdkafkaLoginKeys are those that Java has in sasl.jaas.config.
var librdkafkaLoginKeys = []string{
	"sasl.username", "sasl.password", "sasl.kerberos.principal", "sasl.kerberos.keytab", "sasl.oauthbearer.method", "sasl.oauthbearer.extensions", "https.ca.location",
}

const verificationKey = "enable.ssl.certificate.verification"

func isLibrdkafkaKey(key string) bool {
	return librdkafkaNames[key] != "" || slices.Contains(librdkafkaLoginKeys, key) || key == verificationKey
}

func (f *ClientFile) translateLibrdkafka() {
	p := f.Props
	if p["ssl.ca.location"] == "probe" { // the system's roots
		delete(p, "ssl.ca.location")
	}
	if key := "ssl.endpoint.identification.algorithm"; strings.EqualFold(p[key], "none") {
		p[key] = ""
	}
	if value, set := p[verificationKey]; set && !strings.EqualFold(value, "true") {
		f.reject(verificationKey, "certificates are always verified; name the CA in ssl.ca.location")
	}
	delete(p, verificationKey)
	for key, java := range librdkafkaNames {
		switch {
		case p[key] == "":
		case p[java] != "" && p[java] != p[key]:
			f.reject(key, "conflicts with "+java+"; set only one")
		default:
			p[java], f.lines[java] = p[key], f.lines[key]
		}
		delete(p, key)
	}
	if i := slices.IndexFunc(librdkafkaLoginKeys, func(key string) bool { return p[key] != "" }); i >= 0 {
		if key := librdkafkaLoginKeys[i]; p[jaasKey] != "" {
			f.Warnings = append(f.Warnings, f.describe(key, "has no effect: sasl.jaas.config takes precedence"))
		} else {
			p[jaasKey], f.lines[jaasKey] = librdkafkaLogin(p).Encode(), f.lines[key]
		}
	}
	for _, key := range librdkafkaLoginKeys {
		delete(p, key)
	}
}

func librdkafkaLogin(p map[string]string) jaas.Entry {
	login := jaas.Entry{Module: jaas.ModuleFor(mechanismOf(p))}
	switch login.Module {
	case jaas.Kerberos:
		login.Options = map[string]string{"principal": p["sasl.kerberos.principal"], "useTicketCache": "true"}
		if keytab := p["sasl.kerberos.keytab"]; keytab != "" {
			login.Options["useKeyTab"], login.Options["keyTab"] = "true", keytab
		}
		if p["sasl.kerberos.service.name"] == "" {
			login.Options["serviceName"] = "kafka"
		}
	case jaas.OAuth:
		login.Options = map[string]string{"ssl.truststore.location": p["https.ca.location"]}
		for _, extension := range properties.List(p["sasl.oauthbearer.extensions"]) {
			name, value, _ := strings.Cut(extension, "=")
			login.Options["extension_"+name] = value
		}
	default:
		login.Options = map[string]string{"username": p["sasl.username"], "password": p["sasl.password"]}
	}
	return login
}
