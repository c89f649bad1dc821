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

	"tidemark/internal/broker/listeners"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	kafkanet "tidemark/internal/protocol/net"
	"tidemark/internal/protocol/source"
)

// requestTimeout bounds a request at Kafka's site, so that a frozen broker or controller is soon passed over.
const requestTimeout = 8 * time.Second

// Site is what the guest takes from the server.properties of one of Kafka's brokers.
type Site struct {
	// brokers and controllers authenticate as that broker does.
	brokers, controllers *source.Config
	listener             kafkanet.Listener
	protocol, host, rack string
	// isCertified is set if a client's certificate, and not SASL, determines its principal.
	isCertified bool
	// rules is nil if Kafka has no authorizer.
	rules *acl.Rules
}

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
func (f brokerFile) entry(key, listener, separator string) string {
	for _, element := range strings.Split(f.get(key), ",") {
		if name, value, _ := strings.Cut(element, separator); strings.EqualFold(strings.TrimSpace(name), listener) {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func (f brokerFile) list(key string) []string {
	return strings.FieldsFunc(f.get(key), func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
}

// ReadSite reads a broker's file. address is the guest's own as HOST:PORT, or empty for a free port of this machine.
func ReadSite(path, address string, log *slog.Logger) (*Site, error) {
	settings, err := config.FromFile(path)
	if err != nil {
		return nil, err
	}
	isJAAS := func(s config.Setting) bool { return s.File == "KAFKA_OPTS" && strings.HasPrefix(s.Key, "sasl.") }
	environment := slices.DeleteFunc(config.FromEnvironment(os.Environ(), true), func(s config.Setting) bool { return !isJAAS(s) })
	settings, err = config.Expand(append(settings, environment...))
	if err != nil {
		return nil, err
	}
	site, err := brokerFile(settings).site(address, log)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return site, nil
}

func (f brokerFile) site(address string, log *slog.Logger) (*Site, error) {
	if f.get("process.roles") == "" && f.get("zookeeper.connect") != "" {
		return nil, errors.New("this Kafka uses ZooKeeper, and a guest needs KRaft; return without --broker-config")
	}
	if !slices.Contains(f.list("process.roles"), "broker") {
		return nil, errors.New("process.roles does not include broker; pass the server.properties of one of Kafka's brokers")
	}
	name := strings.ToUpper(cmp.Or(f.get("inter.broker.listener.name"), f.get("security.inter.broker.protocol"), "PLAINTEXT"))
	cfg, brokers, err := f.resolve(name, f.get("sasl.mechanism.inter.broker.protocol"))
	if err != nil {
		return nil, err
	}
	site := &Site{brokers: brokers, protocol: cfg.Protocol(name), rack: f.get("broker.rack")}
	site.isCertified = site.protocol == "SSL" && cfg.ClientAuth(name) != "none"
	site.controllers, err = f.controllers()
	if err != nil {
		return nil, err
	}
	bind, err := f.place(site, name, address)
	if err != nil {
		return nil, err
	}
	if f.get("authorizer.class.name") != "" {
		site.rules = &acl.Rules{SuperUsers: map[string]bool{}, AllowIfNone: strings.EqualFold(f.get("allow.everyone.if.no.acl.found"), "true")}
		for _, principal := range config.Principals(f.get("super.users")) {
			site.rules.SuperUsers[principal] = true
		}
	}
	site.listener, err = listeners.WithoutSASL(cfg, name, bind, log)
	return site, err
}

func (f brokerFile) controllers() (*source.Config, error) {
	names, addresses := f.list("controller.listener.names"), f.list("controller.quorum.bootstrap.servers")
	for _, voter := range f.list("controller.quorum.voters") {
		_, address, _ := strings.Cut(voter, "@")
		addresses = append(addresses, address)
	}
	if len(names) == 0 || len(addresses) == 0 {
		return nil, errors.New("it needs controller.listener.names, and controller.quorum.voters or controller.quorum.bootstrap.servers")
	}
	_, client, err := f.resolve(strings.ToUpper(names[0]), f.get("sasl.mechanism.controller.protocol"))
	if err == nil {
		client.Bootstrap = addresses
	}
	return client, err
}

// place finds the broker's address and the guest's, and returns the one to bind.
func (f brokerFile) place(site *Site, listener, address string) (bind string, err error) {
	bound := f.entry("listeners", listener, "://")
	if f.get("listeners") == "" {
		bound = ":9092"
	}
	brokerHost, brokerPort, err := net.SplitHostPort(cmp.Or(f.entry("advertised.listeners", listener, "://"), bound))
	if err != nil {
		return "", fmt.Errorf("listeners has no address for the inter-broker listener %s", listener)
	}
	hostname, _ := os.Hostname() // the check of the guest's own address reports an empty one
	brokerHost = cmp.Or(brokerHost, hostname)
	site.brokers.Bootstrap = []string{net.JoinHostPort(brokerHost, brokerPort)}
	if address == "" && isLocal(brokerHost) {
		address = net.JoinHostPort(brokerHost, "0")
	}
	host, port, err := net.SplitHostPort(cmp.Or(address, net.JoinHostPort(hostname, "0")))
	if _, invalid := strconv.ParseUint(port, 10, 16); err != nil || invalid != nil || host == "" {
		return "", fmt.Errorf("the guest's address %q must be HOST:PORT", address)
	}
	site.host = host
	if boundHost, _, _ := net.SplitHostPort(bound); boundHost == "" || net.ParseIP(boundHost).IsUnspecified() || !isLocal(host) {
		host = ""
	}
	return net.JoinHostPort(host, port), nil
}

// isLocal reports whether a host is this machine.
func isLocal(host string) bool {
	socket, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	return err == nil && socket.Close() == nil
}

// resolve returns the security settings of one listener as those of a node that has no other, and a client for it.
func (f brokerFile) resolve(listener, mechanism string) (*config.Broker, *source.Config, error) {
	protocol := strings.ToUpper(f.entry("listener.security.protocol.map", listener, ":"))
	if protocol == "" && slices.Contains([]string{"SSL", "SASL_PLAINTEXT", "SASL_SSL"}, listener) {
		protocol = listener
	}
	own := func(key, value string) config.Setting { return config.Flag(key, key, value) }
	settings := []config.Setting{
		own("listeners", listener+"://127.0.0.1:0"), own("inter.broker.listener.name", listener),
		own("listener.security.protocol.map", listener+":"+cmp.Or(protocol, "PLAINTEXT")),
	}
	if strings.HasPrefix(protocol, "SASL_") {
		mechanism = cmp.Or(mechanism, "GSSAPI")
		settings = append(settings, own("sasl.mechanism.inter.broker.protocol", mechanism), own("sasl.enabled.mechanisms", mechanism))
	}
	for _, s := range f {
		if isNeeded(s.Key, listener, protocol, mechanism) {
			settings = append(settings, s)
		}
	}
	cfg, _, err := config.Resolve(settings)
	if err != nil {
		return nil, nil, err
	}
	client, err := listeners.PeerClient(cfg)
	if err != nil {
		return nil, nil, err
	}
	client.ClientID, client.RequestTimeout, client.ConnectTimeout = "tidemark-guest", requestTimeout, requestTimeout
	return cfg, client, nil
}

// isNeeded reports whether a key concerns a listener's TLS, or how a broker logs in there. Kafka checks the others' logins.
func isNeeded(key, listener, protocol, mechanism string) bool {
	key = strings.TrimPrefix(key, "listener.name."+strings.ToLower(listener)+".")
	key = strings.TrimPrefix(key, strings.ToLower(mechanism)+".")
	if strings.HasPrefix(key, "ssl.") {
		return strings.HasSuffix(protocol, "SSL")
	}
	isForLogin := strings.HasPrefix(key, "sasl.jaas.") || strings.HasPrefix(key, "sasl.") && source.Uses(key) && key != "sasl.mechanism"
	return isForLogin && strings.HasPrefix(protocol, "SASL_")
}
