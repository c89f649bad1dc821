package source

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/oauth"
	"tidemark/internal/protocol/auth/tlsconfig"
)

// Config is what a client properties file says, checked and with defaults.
type Config struct {
	// Bootstrap are the addresses (host:port) that are tried for the first connection.
	Bootstrap []string
	// ClientID is the request header's client id; the source's quotas and logs see it.
	ClientID string
	// TLS is nil for plaintext connections.
	TLS *tlsconfig.Config
	// SASL is nil for connections without log-in.
	SASL *SASLConfig
	// RequestTimeout bounds one request from write to answer, beyond a long poll's wait.
	RequestTimeout time.Duration
	// ConnectTimeout bounds dialling, TLS and log-in together.
	ConnectTimeout time.Duration
	// MaxIdle closes a connection without requests; the source's own limit should be larger.
	MaxIdle time.Duration
	// FetchMaxBytes and FetchMaxPartitionBytes are the soft limits of one fetch, in bytes.
	FetchMaxBytes, FetchMaxPartitionBytes int32
	// FetchMinBytes and FetchMaxWait make a fetch wait at the source until there is as much data.
	FetchMinBytes int32
	FetchMaxWait  time.Duration
	// Dial makes connections; nil: TCP as usual.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Unused are the keys that Kafka clients know and that mean nothing to a mirror.
	Unused []string

	addresses addressMap
	// trust has the trust store's properties if TLS is nil, for another listener that has TLS.
	trust map[string]string
}

// Defaults of the properties that a mirror uses, as in Kafka's clients unless said.
const (
	defaultClientID       = "tidemark-mirror"
	defaultRequestTimeout = 30 * time.Second
	defaultConnectTimeout = 10 * time.Second
	defaultMaxIdle        = 9 * time.Minute
	// defaultFetchMaxBytes is less than Kafka's 50 MiB: the answer is held in memory until it is on disk.
	defaultFetchMaxBytes          = 8 << 20
	defaultFetchMaxPartitionBytes = 1 << 20
	defaultFetchMaxWait           = 500 * time.Millisecond
)

// usedKeys are the properties that NewConfig acts on.
var usedKeys = []string{
	"bootstrap.servers", "client.id", "security.protocol", "sasl.mechanism", "sasl.jaas.config",
	"ssl.truststore.location", "ssl.truststore.type", "ssl.truststore.certificates", "ssl.truststore.password",
	"ssl.keystore.location", "ssl.keystore.type", "ssl.keystore.key", "ssl.keystore.certificate.chain",
	"ssl.keystore.password", "ssl.key.password", "ssl.endpoint.identification.algorithm",
	"ssl.enabled.protocols", "ssl.protocol", "request.timeout.ms", "socket.connection.setup.timeout.ms",
	"connections.max.idle.ms", "fetch.max.bytes", "max.partition.fetch.bytes", "fetch.min.bytes", "fetch.max.wait.ms",
	addressMapKey, "ssl.key.location", "ssl.cipher.suites", "sasl.kerberos.service.name", oauth.TokenURLKey,
	"sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret",
	"sasl.oauthbearer.scope", "sasl.oauthbearer.header.urlencode", "sasl.oauthbearer.sub.claim.name",
}

// unusedKeys are properties of Kafka's clients that change nothing for a mirror; a file that serves
// other tools too may hold them.
var unusedKeys = []string{
	"acks", "allow.auto.create.topics", "auto.commit.interval.ms", "auto.include.jmx.reporter", "auto.offset.reset",
	"batch.size", "buffer.memory", "check.crcs", "client.dns.lookup", "client.rack", "compression.type",
	"default.api.timeout.ms", "delivery.timeout.ms", "enable.auto.commit", "enable.idempotence", "enable.metrics.push",
	"group.id", "group.instance.id", "group.protocol", "heartbeat.interval.ms", "interceptor.classes",
	"isolation.level", "key.deserializer", "key.serializer", "linger.ms", "max.block.ms",
	"max.in.flight.requests.per.connection", "max.poll.interval.ms", "max.poll.records", "max.request.size",
	"metadata.max.age.ms", "metadata.recovery.strategy", "metric.reporters", "metrics.num.samples",
	"metrics.recording.level", "metrics.sample.window.ms", "partition.assignment.strategy", "partitioner.class",
	"receive.buffer.bytes", "reconnect.backoff.max.ms", "reconnect.backoff.ms", "retries", "retry.backoff.max.ms",
	"retry.backoff.ms", "send.buffer.bytes", "session.timeout.ms", "socket.connection.setup.timeout.max.ms",
	"ssl.cipher.suites", "ssl.keymanager.algorithm", "ssl.provider", "ssl.secure.random.implementation",
	"ssl.trustmanager.algorithm", "transaction.timeout.ms", "transactional.id", "value.deserializer",
	"value.serializer",
}

// Redact copies properties with the values of secrets replaced.
func Redact(props map[string]string) map[string]string {
	m := make(map[string]string, len(props))
	for k, v := range props {
		if properties.IsSecret(k) {
			v = "[hidden]"
		}
		m[k] = v
	}
	return m
}

// HasCredentials reports whether client properties authenticate with SASL or a certificate. It reads no file.
func HasCredentials(props map[string]string) bool {
	props = trimmed(props)
	protocol := strings.ToUpper(props["security.protocol"])
	hasCertificate := props["ssl.keystore.location"] != "" || props["ssl.keystore.certificate.chain"] != ""
	return strings.HasPrefix(protocol, "SASL_") || protocol == "SSL" && hasCertificate
}

// NewConfig checks client properties. bootstrap, if not empty, goes before bootstrap.servers.
func NewConfig(bootstrap []string, props map[string]string) (*Config, error) {
	c := &Config{
		ClientID: defaultClientID, RequestTimeout: defaultRequestTimeout, ConnectTimeout: defaultConnectTimeout,
		MaxIdle: defaultMaxIdle, FetchMaxBytes: defaultFetchMaxBytes,
		FetchMaxPartitionBytes: defaultFetchMaxPartitionBytes, FetchMinBytes: 1, FetchMaxWait: defaultFetchMaxWait,
	}
	props = trimmed(props)
	var err error
	c.addresses, err = parseAddressMap(props[addressMapKey])
	c.Bootstrap = Addresses(cmp.Or(strings.Join(bootstrap, ","), props["bootstrap.servers"]))
	for _, a := range c.Bootstrap {
		err = errors.Join(err, checkAddress(a))
	}
	if len(c.Bootstrap) == 0 {
		err = errors.Join(err, properties.Errorf("bootstrap.servers", "names no broker; want HOST:PORT[,HOST:PORT…]"))
	}
	c.ClientID = cmp.Or(props["client.id"], c.ClientID)
	if err = errors.Join(err, c.checkKeys(props), c.setNumbers(props), c.setSecurity(props)); err != nil {
		return nil, &Error{Kind: ErrConfig, Sentence: "invalid client properties", Cause: err}
	}
	return c, nil
}

// Addresses splits a bootstrap.servers value. Like Kafka, it ignores a PROTOCOL:// prefix.
func Addresses(value string) []string {
	addresses := properties.List(value)
	for i, a := range addresses {
		if _, rest, ok := strings.Cut(a, "://"); ok {
			addresses[i] = rest
		}
	}
	return addresses
}

// number is a numeric property. Values above max are lowered to it.
type number struct {
	key      string
	min, max int64
	set      func(int64)
}

func (c *Config) numbers() []number {
	return []number{
		{"request.timeout.ms", 100, 3_600_000, func(v int64) { c.RequestTimeout = time.Duration(v) * time.Millisecond }},
		{"socket.connection.setup.timeout.ms", 100, 600_000, func(v int64) { c.ConnectTimeout = time.Duration(v) * time.Millisecond }},
		{"connections.max.idle.ms", 1000, 86_400_000, func(v int64) { c.MaxIdle = time.Duration(v) * time.Millisecond }},
		{"fetch.max.bytes", 1024, 1 << 30, func(v int64) { c.FetchMaxBytes = int32(v) }},
		{"max.partition.fetch.bytes", 1024, 1 << 30, func(v int64) { c.FetchMaxPartitionBytes = int32(v) }},
		{"fetch.min.bytes", 0, 1 << 30, func(v int64) { c.FetchMinBytes = int32(v) }},
		{"fetch.max.wait.ms", 0, 60_000, func(v int64) { c.FetchMaxWait = time.Duration(v) * time.Millisecond }},
	}
}

func (c *Config) setNumbers(props map[string]string) (errs error) {
	for _, n := range c.numbers() {
		switch v, err := strconv.ParseInt(props[n.key], 10, 64); {
		case props[n.key] == "":
		case err == nil && v <= 0 && n.key == "connections.max.idle.ms": // no limit
			n.set(n.max)
		case err != nil || v < n.min:
			errs = errors.Join(errs, properties.Errorf(n.key, "%q is not a number between %d and %d", props[n.key], n.min, n.max))
		default:
			n.set(min(v, n.max))
		}
	}
	return errs
}

func (c *Config) setSecurity(props map[string]string) error {
	protocol := strings.ToUpper(props["security.protocol"])
	if !slices.Contains([]string{"", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return properties.Errorf("security.protocol", "%q must be one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", protocol)
	}
	var tlsErr, saslErr, err error
	if strings.HasSuffix(protocol, "SSL") {
		c.TLS, tlsErr = tlsconfig.NewClient(props)
	} else {
		c.trust = maps.Clone(props)
		maps.DeleteFunc(c.trust, func(key, _ string) bool { return !strings.HasPrefix(key, "ssl.truststore.") })
	}
	if strings.HasPrefix(protocol, "SASL_") {
		c.SASL, saslErr = newSASL(props)
	}
	// Credentials without any protocol suggest a forgotten line. An explicit protocol decides, as in Kafka.
	for _, key := range []string{"ssl.truststore.location", "ssl.keystore.location", jaasKey} {
		layer, _, _ := strings.Cut(strings.ToUpper(key), ".")
		switch {
		case props[key] == "" || strings.Contains(protocol, layer):
		case protocol == "":
			err = errors.Join(err, properties.Errorf(key, "is set, but security.protocol is not %s-based", layer))
		default:
			c.Unused = append(c.Unused, key)
		}
	}
	return errors.Join(tlsErr, saslErr, err)
}

func checkAddress(a string) error {
	host, port, err := net.SplitHostPort(a)
	if err == nil && host != "" {
		if n, perr := strconv.ParseUint(port, 10, 16); perr == nil && n > 0 {
			return nil
		}
	}
	return properties.Errorf("bootstrap.servers", "%q is not HOST:PORT", a)
}
