package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/core/acl"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

const accessInterval = 5 * time.Second

// access decides what a real broker cannot, because it sees the guest's address and certificate instead of the client's.
type access struct {
	site  *Site
	kafka source.Writer
	known atomic.Pointer[knownAccess]
	// turn selects the broker to try first.
	turn atomic.Uint32
	// endpoints are those that have been added, and files has the brokers' listeners. Only add and refresh use them.
	endpoints []*endpoint
	files     map[source.Broker]brokerFile
}

// route leads from one of the guest's endpoints to the brokers that can authenticate its clients.
type route struct {
	*endpoint
	addresses []string
}

type knownAccess struct {
	// routes are by listener, and hosts the IP addresses of all brokers.
	routes map[string]route
	hosts  []string
	acls   sortedACLs
	// areACLsRead is not set if Kafka's authorizer does not list them.
	areACLsRead bool
}

type sortedACLs []acl.Binding

// From implements acl.Index.
func (all sortedACLs) From(b acl.Binding) iter.Seq[acl.Binding] {
	i, _ := slices.BinarySearchFunc(all, b, acl.Compare)
	return slices.Values(all[i:])
}

func namesHost(b acl.Binding) bool { return b.Host != acl.Wildcard }

// add comes before an endpoint listens, and before the guest runs.
func (a *access) add(ctx context.Context, e *endpoint) error {
	a.endpoints = append(a.endpoints, e)
	return a.refresh(ctx)
}

// remove leaves an endpoint without a route, so that its port serves nobody.
func (a *access) remove(ctx context.Context, e *endpoint) error {
	a.endpoints = slices.DeleteFunc(a.endpoints, func(other *endpoint) bool { return other == e })
	return a.refresh(ctx)
}

func (a *access) refresh(ctx context.Context) error {
	md, err := a.kafka.Metadata(ctx, []string{})
	if err != nil {
		return fmt.Errorf("the guest cannot read Kafka's metadata: %w", err)
	}
	next := &knownAccess{routes: map[string]route{}}
	for _, e := range a.endpoints {
		next.routes[e.listener.Name] = a.routeOf(ctx, e, md.Brokers)
	}
	for _, b := range md.Brokers {
		addresses, _ := net.DefaultResolver.LookupHost(ctx, b.Host) // such a broker is then turned away where hosts matter
		next.hosts = append(next.hosts, addresses...)
	}
	if len(next.routes[a.site.listener.Name].addresses) == 0 {
		return errors.New("with Kerberos, the guest must have the host name of one of Kafka's brokers that is running")
	}
	if a.site.rules != nil {
		listed, err := kafkaaccess.ACLs(ctx, a.kafka)
		if err != nil && source.CodeOf(err) == source.CodeNone {
			return fmt.Errorf("the guest cannot read Kafka's ACLs: %w", err)
		}
		next.acls, next.areACLsRead = slices.SortedFunc(maps.Keys(listed), acl.Compare), err == nil
	}
	a.known.Store(next)
	return nil
}

// routeOf asks each broker once for its other listeners, on which the guest may have no login to read the metadata.
func (a *access) routeOf(ctx context.Context, e *endpoint, brokers []source.Broker) route {
	r, isInterBroker := route{endpoint: e}, e == &a.site.endpoint
	for _, b := range brokers {
		address := b.Address()
		if !isInterBroker && a.files[b] == nil {
			inForce, err := a.kafka.BrokerValues(ctx, b.ID, []string{"listeners", "advertised.listeners"})
			if err != nil {
				continue // the next refresh asks again
			}
			a.files[b] = runningFile(inForce)
		}
		if !isInterBroker {
			address, _ = a.files[b].addressesOf(e.listener.Name)
		}
		host, port, err := net.SplitHostPort(address)
		host = cmp.Or(host, b.Host)
		if err == nil && (!e.isKerberos || host == e.host) { // a ticket is for one host
			r.addresses = append(r.addresses, net.JoinHostPort(host, port))
		}
	}
	return r
}

// dial connects to a real broker, without authenticating by SASL. Each call begins with another one.
func (a *access) dial(ctx context.Context, r route) (conn net.Conn, err error) {
	err = errNotServed
	for range r.addresses {
		dialing, cancel := context.WithTimeout(ctx, requestTimeout)
		conn, err = r.brokers.DialContext(dialing, "tcp", r.addresses[int(a.turn.Add(1))%len(r.addresses)])
		cancel()
		if err == nil {
			break
		}
	}
	return conn, err
}

// mayRelay reports whether a real broker would grant a relayed request no more than the client's own.
func (a *access) mayRelay(e *endpoint) bool {
	known := a.known.Load()
	return a.site.rules == nil || !e.isCertified && known.areACLsRead && !slices.ContainsFunc(known.acls, namesHost)
}

// mayBeBroker completes the real broker's verdict on a client's ClusterAction.
func (a *access) mayBeBroker(req *wire.Request) bool {
	known, host := a.known.Load(), req.Remote.(*net.TCPAddr).IP.String()
	dependsOnHost := slices.ContainsFunc(known.acls, func(b acl.Binding) bool { return b.Resource == acl.Cluster && namesHost(b) })
	switch {
	case a.site.rules == nil:
		return true
	case a.site.isCertified:
		rules := acl.Rules{SuperUsers: a.site.rules.SuperUsers, AllowIfNone: a.site.rules.AllowIfNone && known.areACLsRead}
		return rules.May(known.acls, acl.Who{Principal: req.Principal, Hosts: []string{host}}, acl.ClusterAction, acl.Cluster,
			acl.ClusterName)
	}
	return !dependsOnHost || slices.Contains(known.hosts, host)
}
