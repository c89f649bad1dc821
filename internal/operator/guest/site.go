package guest

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"tidemark/internal/base/properties"
	"tidemark/internal/broker/listeners"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/protocol/auth"
	kafkanet "tidemark/internal/protocol/net"
	"tidemark/internal/protocol/source"
)

// requestTimeout bounds a request at Kafka's site, so that a frozen broker or controller is soon passed over.
const requestTimeout = 8 * time.Second

// Site is what the guest takes from the server.properties of one of Kafka's brokers.
type Site struct {
	// endpoint is on the inter-broker listener. Its brokers and controllers authenticate as that broker does.
	endpoint
	controllers *source.Config
	rack        string
	// rules is nil if Kafka has no authorizer.
	rules *acl.Rules
	// checkpointTime is the longest that a broker takes to store its log starts.
	checkpointTime time.Duration

	// file, addresses and log are what the site was made from.
	file      brokerFile
	addresses string
	log       *slog.Logger
}

// endpoint is the guest's part of one of Kafka's listeners.
type endpoint struct {
	listener       kafkanet.Listener
	protocol, host string
	// brokers connects to the real ones on that listener.
	brokers *source.Config
	// isCertified is set if a client's certificate, and not SASL, determines its principal.
	isCertified, isKerberos bool
	// port is set once the guest listens.
	port int32
}

func (e *endpoint) address() string { return source.Broker{Host: e.host, Port: e.port}.Address() }

// siteKeys are the settings that this file reads itself.
var siteKeys = []string{
	"process.roles", "listeners", "advertised.listeners", "listener.security.protocol.map", "broker.rack",
	"inter.broker.listener.name", "security.inter.broker.protocol", "sasl.mechanism.inter.broker.protocol",
	"controller.listener.names", "controller.quorum.voters", "controller.quorum.bootstrap.servers", "sasl.mechanism.controller.protocol",
	"authorizer.class.name", "allow.everyone.if.no.acl.found", "super.users",
}

// tlsKeys are those of Kafka's settings that the guest needs for TLS. Kafka ignores the keys that it does not know.
var tlsKeys = []string{
	"ssl.cipher.suites", "ssl.client.auth", "ssl.enabled.protocols", "ssl.endpoint.identification.algorithm", "ssl.key.password",
	"ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.type",
	"ssl.principal.mapping.rules", "ssl.protocol", "ssl.truststore.certificates", "ssl.truststore.location",
	"ssl.truststore.password", "ssl.truststore.type",
}

// The settings that say when a broker checkpoints its log starts: regularly, and first after its startup.
const checkpointInterval, firstCheckpoint = "log.flush.start.offset.checkpoint.interval.ms", "log.initial.task.delay.ms"

// checkpointMargin is for the truncation and the checkpoint themselves.
const checkpointMargin = 5 * time.Second

// brokerFile has the settings of a broker's file, and the JAAS file that KAFKA_OPTS names.
type brokerFile []config.Setting

func (f brokerFile) get(key string) string {
	for _, s := range slices.Backward(f) {
		if s.Key == key {
			return strings.TrimSpace(s.Value)
		}
	}
	return ""
}

// entry returns what follows a listener's name and a separator in a list.
func entry(list, listener, separator string) string {
	for _, element := range strings.Split(list, ",") {
		if name, value, _ := strings.Cut(element, separator); strings.EqualFold(strings.TrimSpace(name), listener) {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// duration returns a setting in milliseconds, or Kafka's default.
func (f brokerFile) duration(key string, byDefault time.Duration) time.Duration {
	ms, err := strconv.ParseInt(f.get(key), 10, 32)
	if err != nil {
		return byDefault
	}
	return time.Duration(ms) * time.Millisecond
}

func (f brokerFile) list(key string) []string {
	return strings.FieldsFunc(f.get(key), func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
}

// expand resolves the config provider references in siteKeys, and resolve does so for credentials. The other settings may
// refer to secrets and variables that only the broker's process can read.
func (f brokerFile) expand() (errs error) {
	providers, last := properties.Providers{Settings: map[string]string{}}, map[string]int{}
	for i, s := range f {
		providers.Settings[s.Key], last[s.Key] = properties.Trim(s.Value), i
	}
	for i, s := range f {
		if last[s.Key] != i || !slices.Contains(siteKeys, s.Key) {
			continue
		}
		value, err := providers.Expand(s.Value)
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s: %s: %w", s.Where(), s.Key, err))
		}
		f[i].Value = value
	}
	return errs
}

// ReadSite reads a broker's file. addresses is empty for free ports of this machine. Otherwise it lists the guest's own as
// HOST:PORT, and as NAME://HOST:PORT for other listeners than the inter-broker one.
func ReadSite(path, addresses string, log *slog.Logger) (*Site, error) {
	settings, err := config.FromFile(path)
	if err != nil {
		return nil, err
	}
	isJAAS := func(s config.Setting) bool { return s.File == "KAFKA_OPTS" && strings.HasPrefix(s.Key, "sasl.") }
	environment := slices.DeleteFunc(config.FromEnvironment(os.Environ(), true), func(s config.Setting) bool { return !isJAAS(s) })
	file := brokerFile(append(settings, environment...))
	if err := file.expand(); err != nil {
		return nil, err
	}
	site, err := file.site(addresses, log)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return site, nil
}

// asRunning returns the site with the values that a broker has in force, where the guest's protection depends on them. They
// can come from --override or a dynamic config. Kafka lists secrets and unknown keys without their values.
func (s *Site) asRunning(inForce map[string]string) (*Site, error) {
	file := slices.Clone(s.file)
	for _, setting := range runningFile(inForce) {
		isOfTLS := strings.HasSuffix(setting.Key, "ssl.client.auth") || strings.HasSuffix(setting.Key, "ssl.principal.mapping.rules")
		if isOfTLS || slices.Contains([]string{"authorizer.class.name", "broker.rack", checkpointInterval, firstCheckpoint}, setting.Key) {
			file = append(file, setting)
		}
	}
	running, err := file.site(s.addresses, s.log)
	if err != nil {
		return nil, err
	}
	if _, hasSuperUsers := inForce["super.users"]; hasSuperUsers && running.isCertified && file.get("super.users") == "" {
		return nil, errors.New("the broker runs with super.users, by which the guest recognizes Kafka's brokers; add them to the file")
	}
	return running, nil
}

// runningFile has the settings whose values a broker has disclosed.
func runningFile(inForce map[string]string) (f brokerFile) {
	for key, value := range inForce {
		if value != "" {
			f = append(f, config.Setting{Key: key, Value: value, Source: config.SourceFile, File: "the running broker"})
		}
	}
	return f
}

func (f brokerFile) site(addresses string, log *slog.Logger) (*Site, error) {
	if f.get("process.roles") == "" && f.get("zookeeper.connect") != "" {
		return nil, errors.New("this Kafka uses ZooKeeper, and a guest needs KRaft; return without --broker-config")
	}
	if f.get("process.roles") == "" {
		return nil, errors.New("process.roles is not set; pass the server.properties with which one of Kafka's brokers runs")
	}
	if !slices.Contains(f.list("process.roles"), "broker") {
		return nil, fmt.Errorf("process.roles is %q, not broker; pass the server.properties of one of Kafka's brokers",
			f.get("process.roles"))
	}
	name := strings.ToUpper(cmp.Or(f.get("inter.broker.listener.name"), f.get("security.inter.broker.protocol"), "PLAINTEXT"))
	protocol, err := f.protocol(name)
	if err != nil {
		return nil, err
	}
	site := &Site{rack: f.get("broker.rack"), file: f, addresses: addresses, log: log}
	site.checkpointTime = max(f.duration(checkpointInterval, time.Minute), f.duration(firstCheckpoint, 30*time.Second)) + checkpointMargin
	address := entry(addresses, name, "://")
	for element := range strings.SplitSeq(addresses, ",") {
		named, _, isNamed := strings.Cut(element, "://")
		if !isNamed {
			address = cmp.Or(address, element)
		} else if _, bound := f.addressesOf(named); bound == "" {
			return nil, fmt.Errorf("the guest's address %q is for a listener that the broker does not have", element)
		}
	}
	site.endpoint, err = f.endpoint(name, protocol, address, log)
	if err != nil {
		return nil, err
	}
	site.listener.Exempt = true
	site.isKerberos = site.brokers.SASL != nil && site.brokers.SASL.Mechanism == auth.GSSAPI
	site.controllers, err = f.controllers()
	if err != nil {
		return nil, err
	}
	if f.get("authorizer.class.name") != "" {
		site.rules = &acl.Rules{SuperUsers: map[string]bool{},
			AllowIfNone: strings.EqualFold(f.get("allow.everyone.if.no.acl.found"), "true")}
		for _, principal := range config.Principals(f.get("super.users")) {
			site.rules.SuperUsers[principal] = true
		}
	}
	return site, nil
}

// endpoint has a free port of this machine if the address is empty.
func (f brokerFile) endpoint(listener, protocol, address string, log *slog.Logger) (endpoint, error) {
	cfg, brokers, err := f.resolve(listener, protocol, f.get("sasl.mechanism.inter.broker.protocol"))
	if err != nil {
		return endpoint{}, err
	}
	e := endpoint{brokers: brokers, protocol: protocol, isCertified: protocol == "SSL" && cfg.ClientAuth(listener) != "none"}
	bind, err := f.place(&e, listener, address)
	if err == nil {
		e.listener, err = listeners.WithoutSASL(cfg, listener, bind, log)
	}
	return e, err
}

func (f brokerFile) controllers() (*source.Config, error) {
	names, addresses := f.list("controller.listener.names"), []string{}
	for _, key := range []string{"controller.quorum.bootstrap.servers", "controller.quorum.voters"} {
		for _, element := range f.list(key) {
			address := element[strings.LastIndexAny(element, "@/")+1:] // Kafka allows ID@ and NAME:// before it
			if _, _, err := net.SplitHostPort(address); err != nil {
				return nil, fmt.Errorf("%s: %q must end in HOST:PORT", key, element)
			}
			addresses = append(addresses, address)
		}
	}
	if len(names) == 0 || len(addresses) == 0 {
		return nil, errors.New("it needs controller.listener.names, and controller.quorum.voters or controller.quorum.bootstrap.servers")
	}
	name := strings.ToUpper(names[0])
	protocol, err := f.protocol(name)
	if err != nil {
		return nil, err
	}
	_, client, err := f.resolve(name, protocol, f.get("sasl.mechanism.controller.protocol"))
	if err == nil {
		client.Bootstrap = addresses
	}
	return client, err
}

// addressesOf returns the broker's on a listener. Their hosts may be empty.
func (f brokerFile) addressesOf(listener string) (advertised, bound string) {
	bound = entry(cmp.Or(f.get("listeners"), "PLAINTEXT://:9092"), listener, "://")
	return cmp.Or(entry(f.get("advertised.listeners"), listener, "://"), bound), bound
}

// place finds the broker's address and the guest's, and returns the one to bind.
func (f brokerFile) place(e *endpoint, listener, address string) (bind string, err error) {
	advertised, bound := f.addressesOf(listener)
	brokerHost, brokerPort, err := net.SplitHostPort(advertised)
	if err != nil {
		return "", fmt.Errorf("listeners has no address for the inter-broker listener %s", listener)
	}
	hostname, _ := os.Hostname() // the check of the guest's own address reports an empty one
	if brokerHost == "" || address == "" && !isLocal(brokerHost) {
		hostname = canonicalName(hostname, net.LookupHost, net.LookupAddr)
	}
	brokerHost = cmp.Or(brokerHost, hostname)
	e.brokers.Bootstrap = []string{net.JoinHostPort(brokerHost, brokerPort)}
	if address == "" && isLocal(brokerHost) {
		address = net.JoinHostPort(brokerHost, "0")
	}
	host, port, err := net.SplitHostPort(cmp.Or(address, net.JoinHostPort(hostname, "0")))
	if _, invalid := strconv.ParseUint(port, 10, 16); err != nil || invalid != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		return "", fmt.Errorf("the guest's address %q must be the HOST:PORT at which the brokers reach it", address)
	}
	e.host = host
	if boundHost, _, _ := net.SplitHostPort(bound); boundHost == "" || net.ParseIP(boundHost).IsUnspecified() || !isLocal(host) {
		host = ""
	}
	return net.JoinHostPort(host, port), nil
}

// canonicalName returns the name that a broker advertises for a listener without a host, which its certificate must have.
func canonicalName(hostname string, addressesOf, namesOf func(string) ([]string, error)) string {
	addresses, _ := addressesOf(hostname) // without them, the name stays as it is
	if len(addresses) == 0 {
		return hostname
	}
	isIPv4 := func(address string) bool { return !strings.Contains(address, ":") }
	address := addresses[max(0, slices.IndexFunc(addresses, isIPv4))] // Java prefers those
	names, _ := namesOf(address)
	if len(names) == 0 {
		return address
	}
	return strings.TrimSuffix(names[0], ".")
}

// isLocal reports whether a host is this machine.
func isLocal(host string) bool {
	socket, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	return err == nil && socket.Close() == nil
}

// protocol returns a listener's security protocol. Without a map, Kafka takes PLAINTEXT for the controllers' listener.
func (f brokerFile) protocol(listener string) (string, error) {
	const key = "listener.security.protocol.map"
	isForControllers := slices.ContainsFunc(f.list("controller.listener.names"), func(n string) bool {
		return strings.EqualFold(n, listener)
	})
	switch protocol := strings.ToUpper(entry(f.get(key), listener, ":")); {
	case protocol != "":
		return protocol, nil
	case slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, listener):
		return listener, nil
	case isForControllers && f.get(key) == "":
		return "PLAINTEXT", nil
	}
	return "", fmt.Errorf("%s has no entry for %s", key, listener)
}

// resolve returns the security settings of one listener as those of a node that has no other, and a client for it.
func (f brokerFile) resolve(listener, protocol, mechanism string) (*config.Broker, *source.Config, error) {
	own := func(key, value string) config.Setting { return config.Flag(key, key, value) }
	settings := []config.Setting{
		own("listeners", listener+"://127.0.0.1:0"), own("inter.broker.listener.name", listener),
		// TLS is turned on afterwards: Resolve demands a key store, which a client of the controllers need not have.
		own("listener.security.protocol.map", listener+":"+strings.Replace(protocol, "SSL", "PLAINTEXT", 1)),
	}
	if strings.HasPrefix(protocol, "SASL_") {
		mechanism = cmp.Or(mechanism, "GSSAPI")
		settings = append(settings, own("sasl.mechanism.inter.broker.protocol", mechanism), own("sasl.enabled.mechanisms", mechanism))
	}
	for _, s := range f {
		if isNeeded(s.Key, listener, protocol, mechanism) || properties.IsProviderKey(s.Key) {
			settings = append(settings, s)
		}
	}
	settings, err := config.Expand(settings)
	if err != nil {
		return nil, nil, err
	}
	for i, s := range settings {
		// Go's TLS 1.3 cannot do without this suite. Kafka's brokers offer and accept only those of their own list.
		const mandatory = "TLS_AES_128_GCM_SHA256"
		hasTLS13 := strings.Contains(s.Value, "TLS_AES_") || strings.Contains(s.Value, "TLS_CHACHA20_")
		if strings.HasSuffix(s.Key, "ssl.cipher.suites") && hasTLS13 && !strings.Contains(s.Value, mandatory) {
			settings[i].Value = mandatory + "," + s.Value
		}
	}
	cfg, _, err := config.Resolve(slices.DeleteFunc(settings, func(s config.Setting) bool { return properties.IsProviderKey(s.Key) }))
	if err != nil {
		return nil, nil, err
	}
	cfg.ProtocolMap[listener] = protocol
	client, err := listeners.PeerClient(cfg)
	if _, hasLogin := cfg.Login(listener, mechanism); errors.Is(err, listeners.ErrNoCredentials) && !hasLogin {
		err = fmt.Errorf("listener.name.%s.sasl.jaas.config is not set; if the broker has a JAAS file with a %s login, "+
			"set KAFKA_OPTS=-Djava.security.auth.login.config=FILE for this command", strings.ToLower(listener+"."+mechanism), mechanism)
	}
	if err != nil {
		return nil, nil, err
	}
	client.ClientID, client.RequestTimeout, client.ConnectTimeout = "tidemark-guest", requestTimeout, requestTimeout
	return cfg, client, nil
}

// isNeeded reports whether a key concerns a listener's TLS, or how a broker logs in there. Kafka checks the others' logins.
func isNeeded(key, listener, protocol, mechanism string) bool {
	key = strings.TrimPrefix(key, "listener.name."+strings.ToLower(listener)+".")
	if slices.Contains(tlsKeys, key) {
		return strings.HasSuffix(protocol, "SSL")
	}
	key = strings.TrimPrefix(key, strings.ToLower(mechanism)+".")
	isForLogin := strings.HasPrefix(key, "sasl.jaas.") || strings.HasPrefix(key, "sasl.") && source.Uses(key) && key != "sasl.mechanism"
	return isForLogin && strings.HasPrefix(protocol, "SASL_")
}

// Bootstrap returns the address of the file's broker on the inter-broker listener.
func (s *Site) Bootstrap() []string { return s.brokers.Bootstrap }
