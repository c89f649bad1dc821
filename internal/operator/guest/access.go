package guest

import (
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
	"tidemark/internal/protocol/auth"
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
}

type knownAccess struct {
	// brokers are the addresses of those that can authenticate the guest's clients, and hosts the IP addresses of all.
	brokers, hosts []string
	acls           sortedACLs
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

func (a *access) refresh(ctx context.Context) error {
	md, err := a.kafka.Metadata(ctx, []string{})
	if err != nil {
		return fmt.Errorf("the guest cannot read Kafka's metadata: %w", err)
	}
	next := &knownAccess{}
	isKerberos := a.site.brokers.SASL != nil && a.site.brokers.SASL.Mechanism == auth.GSSAPI
	for _, b := range md.Brokers {
		if !isKerberos || b.Host == a.site.host { // a ticket is for one host
			next.brokers = append(next.brokers, b.Address())
		}
		addresses, _ := net.DefaultResolver.LookupHost(ctx, b.Host) // such a broker is then turned away where hosts matter
		next.hosts = append(next.hosts, addresses...)
	}
	if len(next.brokers) == 0 {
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

// dial connects to a real broker, without authenticating by SASL. Each call begins with another one.
func (a *access) dial(ctx context.Context) (conn net.Conn, err error) {
	known := a.known.Load()
	if known == nil {
		return nil, errNotServed
	}
	for range known.brokers {
		dialing, cancel := context.WithTimeout(ctx, requestTimeout)
		conn, err = a.site.brokers.DialContext(dialing, "tcp", known.brokers[int(a.turn.Add(1))%len(known.brokers)])
		cancel()
		if err == nil {
			break
		}
	}
	return conn, err
}

// mayRelay reports whether a real broker would grant a relayed request no more than the client's own.
func (a *access) mayRelay() bool {
	known := a.known.Load()
	return a.site.rules == nil || !a.site.isCertified && known.areACLsRead && !slices.ContainsFunc(known.acls, namesHost)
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
