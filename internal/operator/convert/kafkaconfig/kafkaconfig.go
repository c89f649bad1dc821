// Package kafkaconfig translates a node's configuration into the server.properties of an Apache Kafka broker
// and controller, and finds the settings that Kafka would reject.
package kafkaconfig

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"

	"tidemark/internal/broker/listeners"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/inherit"
)

// The listeners that Kafka has in addition.
const (
	controllerListener = "CONTROLLER"
	loopbackListener   = "LOOPBACK"
)

// Node describes one Kafka node.
type Node struct {
	Config  *config.Broker
	LogDirs []string
	Network Network
	// Groups holds the configs of each group that has any.
	Groups []map[string]string
	// User and Password are generated for the conversion, and known only to Kafka's nodes.
	User, Password string
}

// Properties returns a node's settings, or the reasons why Kafka cannot do what the node does.
func Properties(n Node) (props map[string]string, faults []string) {
	cfg := n.Config
	props = cfg.ForKafka()
	for _, key := range []string{"broker.session.timeout.ms", "leader.imbalance.per.broker.percentage",
		"security.inter.broker.protocol"} {
		delete(props, key) // Kafka has dropped it, or ties it to settings that Tidemark lacks
	}
	faults = slices.Concat(Rejected(props), rejectedTogether(cfg.Current()))
	props["process.roles"] = "broker,controller"
	props["node.id"] = fmt.Sprint(cfg.NodeID)
	props["log.dirs"] = strings.Join(n.LogDirs, ",")
	if cfg.LogFlushAcks { // Kafka has no other way to sync before it acknowledges
		props["log.flush.interval.messages"] = "1"
	}
	keepUntilDynamicConfigsApply(props, cfg)
	fitToCluster(props, cfg.Current(), len(n.Network.Voters))
	widenGroupBounds(props, n.Groups)
	if cfg.Security.Authorizes() {
		props["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		props["super.users"] = strings.Join(append(config.Principals(cfg.Security.SuperUsersText), "User:"+n.User), ";")
		props["allow.everyone.if.no.acl.found"] = fmt.Sprint(cfg.Security.AllowIfNoACL)
	}
	props["connection.failed.authentication.delay.ms"] = fmt.Sprint(cfg.Security.FailureDelayMs)
	if err := n.addListeners(props); err != nil {
		faults = append(faults, strings.Split(err.Error(), "\n")...)
	}
	return props, faults
}

// keepUntilDynamicConfigsApply replaces a static default that deletes records sooner than the dynamic one in force.
// Kafka can run its retention before it has applied the dynamic configs of its bootstrap records.
func keepUntilDynamicConfigsApply(props map[string]string, cfg *config.Broker) {
	dynamic := cfg.DynamicTopicDefaults()
	for _, key := range []string{"log.retention.ms", "log.retention.bytes", "log.cleanup.policy"} {
		value, isSet := dynamic[config.TopicKeyOf(key)]
		if isSet && inherit.DeletesSooner(key, value, cmp.Or(props[key], config.BuiltIn(key))) {
			props[key] = value
		}
	}
}

// fitToCluster lowers what Tidemark caps by itself, and with which Kafka could not create a topic.
func fitToCluster(props map[string]string, cfg *config.Broker, nodes int) {
	capped := func(key string, value int) { props[key] = fmt.Sprint(min(value, nodes)) }
	capped("default.replication.factor", int(cfg.DefaultReplicationFactor))
	capped("offsets.topic.replication.factor", int(cfg.Offsets.TopicReplicationFactor))
	capped("transaction.state.log.replication.factor", int(cfg.Transactions.TopicReplicationFactor))
	capped("transaction.state.log.min.isr", int(cfg.Transactions.TopicMinISR))
	capped("share.coordinator.state.topic.replication.factor", 3)
	capped("share.coordinator.state.topic.min.isr", 2)
	props["offsets.topic.segment.bytes"] = fmt.Sprint(max(cfg.Offsets.TopicSegmentBytes, SegmentBytesMin))
	props["transaction.state.log.segment.bytes"] = fmt.Sprint(max(cfg.Transactions.TopicSegmentBytes, SegmentBytesMin))
}

// Network has the addresses of one Kafka node and of all controllers.
type Network struct {
	// Bound and Advertised are the listeners that Tidemark has too.
	Bound, Advertised []config.Listener
	// Added are the controller's listener and, on a single node, one through which the broker reaches itself.
	Added  []config.Listener
	Voters []string
}

// PlanNetwork takes the ports that Kafka needs in addition from a list. Nodes on the same host get different ones.
// With newPorts every listener gets one, so that Kafka can run beside Tidemark.
func PlanNetwork(cfg *config.Broker, brokers []*meta.BrokerRecord, ports []int32, newPorts bool) (n Network, err error) {
	pool := portPool{ports: ports, used: map[config.Listener]bool{}}
	for _, b := range brokers {
		for _, e := range b.Endpoints {
			pool.used[config.Listener{Host: e.Host, Port: e.Port}] = true
		}
	}
	between := listeners.InterBroker(cfg)
	for _, b := range brokers {
		i := slices.IndexFunc(b.Endpoints, func(e meta.Endpoint) bool { return e.Listener == between })
		if i < 0 {
			return n, fmt.Errorf("node %d does not advertise the inter-broker listener %s", b.ID, between)
		}
		host := b.Endpoints[i].Host
		endpoints := slices.Clone(b.Endpoints)
		for j := range endpoints {
			if newPorts {
				endpoints[j].Port = pool.take(host)
			}
		}
		controller := config.Listener{Name: controllerListener, Host: host, Port: pool.take(host)}
		added := []config.Listener{controller}
		if len(brokers) == 1 {
			controller.Host = "127.0.0.1"
			added = []config.Listener{controller, {Name: loopbackListener, Host: controller.Host, Port: pool.take(host)}}
		}
		n.Voters = append(n.Voters, fmt.Sprintf("%d@%s", b.ID, controller.Addr()))
		if b.ID == cfg.NodeID {
			n.setOwn(cfg, endpoints, added, newPorts)
		}
	}
	if pool.exhausted {
		return n, fmt.Errorf("--ports names too few free ports for Kafka's listeners")
	}
	return n, nil
}

func (n *Network) setOwn(cfg *config.Broker, endpoints []meta.Endpoint, added []config.Listener, newPorts bool) {
	n.Advertised = slices.Clone(added)
	betweenHost := ""
	for _, l := range cfg.Listeners {
		if l.Name == listeners.InterBroker(cfg) {
			betweenHost = l.Host
		}
		i := slices.IndexFunc(endpoints, func(e meta.Endpoint) bool { return e.Listener == l.Name })
		if i < 0 && newPorts {
			continue
		}
		if i >= 0 {
			n.Advertised = append(n.Advertised,
				config.Listener{Name: l.Name, Host: endpoints[i].Host, Port: endpoints[i].Port})
			if newPorts || l.Port == 0 {
				l.Port = endpoints[i].Port
			}
		}
		n.Bound = append(n.Bound, l)
	}
	n.Added = added
	if len(added) == 1 {
		n.Added[0].Host = betweenHost
	}
}

// Bootstrap returns the advertised address of the first listener that Tidemark has too.
func (n Network) Bootstrap() string { return n.Advertised[len(n.Added)].Addr() }

type portPool struct {
	ports     []int32
	used      map[config.Listener]bool // without names
	exhausted bool
}

func (p *portPool) take(host string) int32 {
	for _, port := range p.ports {
		if address := (config.Listener{Host: host, Port: port}); !p.used[address] {
			p.used[address] = true
			return port
		}
	}
	p.exhausted = true
	return 0
}

// Format returns the file, which Java reads as ISO 8859-1.
func Format(props map[string]string, node types.BrokerID) []byte {
	file := fmt.Appendf(nil, "# Written by tidemark kafka convert for node %d. It holds secrets.\n", node)
	for _, key := range slices.Sorted(maps.Keys(props)) {
		file = append(file, key+"="...)
		for _, unit := range utf16.Encode([]rune(props[key])) {
			switch {
			case unit == '\\':
				file = append(file, `\\`...)
			case unit == '\n':
				file = append(file, `\n`...)
			case unit < ' ' || unit > '~':
				file = fmt.Appendf(file, `\u%04x`, unit)
			default:
				file = append(file, byte(unit))
			}
		}
		file = append(file, '\n')
	}
	return file
}
