package inspect

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

const lookupTimeout = 2 * time.Second

// CompareHosts reports grants that depend on the client's address. The source sees that of the load balancer,
// and after a failover clients connect to the nodes from their own.
func (a Access) CompareHosts(ctx context.Context, here Standby) (notes []verdict.Note) {
	isLimited := func(b acl.Binding) bool { return b.Permission == acl.Allow && b.Host != acl.Wildcard }
	if here.Config.Route.Hook == "" || !slices.ContainsFunc(a.bindings, isLimited) {
		return nil
	}
	balancers, rules := resolve(ctx, here.Config.Route.Addresses), here.rules()
	local, _ := here.comparableACLs()
	hostsOf := map[string][]string{}
	for _, b := range local {
		isBalancer := slices.Contains(balancers, singleAddress(b.Host))
		if isLimited(b) && !isBalancer && !slices.Contains(hostsOf[b.Principal], b.Host) {
			hostsOf[b.Principal] = append(hostsOf[b.Principal], b.Host)
		}
	}
	// A range around a balancer may have been granted for the balancers' network alone.
	holdsBalancer := func(host string) bool {
		return slices.ContainsFunc(balancers, func(balancer string) bool { return acl.Covers(host, balancer) })
	}
	var denied, doubtful []string
	for _, grant := range a.bindings {
		name, used := here.firstMatch(grant)
		if !used || !isLimited(grant) || a.isMirrorUser(grant.Principal) {
			continue
		}
		subject := grant.Principal + " on " + resourceText(grant.Resource, name)
		for _, op := range neededOperations(grant) {
			mayFrom := func(host string) bool {
				return rules.May(local, acl.Who{Principal: grant.Principal, Hosts: []string{host}}, op, grant.Resource, name)
			}
			mayFromElsewhere := func(host string) bool { return !holdsBalancer(host) && mayFrom(host) }
			switch {
			case mayFrom(acl.Wildcard), !mayFrom(grant.Host):
			case !slices.ContainsFunc(hostsOf[grant.Principal], mayFrom):
				denied = append(denied, subject)
			case !slices.ContainsFunc(balancers, mayFrom), // a balancer may connect from another address than it listens on
				!slices.ContainsFunc(hostsOf[grant.Principal], mayFromElsewhere):
				doubtful = append(doubtful, subject)
			}
		}
	}
	const fix = "at the source, grant the same to the clients' own addresses, or to all hosts"
	if len(denied) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.ACLs, Level: verdict.Fail, ID: verdict.IDAbout("balancer-only", denied...),
			Detail: "allowed only from the load balancer, which clients bypass after a failover: " + phrase.Names(denied), Fix: fix})
	}
	if len(doubtful) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.ACLs, Level: verdict.Warn, ID: verdict.IDAbout("some-hosts", doubtful...),
			Detail: "allowed only from some hosts, and clients bypass the load balancer after a failover: " + phrase.Names(doubtful),
			Fix:    "if those hosts are the balancers, " + fix})
	}
	return notes
}

// singleAddress returns a host that stands for one address in the resolver's notation, and any other as it is.
func singleAddress(host string) string {
	if r, ok := acl.ParseRange(host); ok && r.IsSingleIP() {
		return r.Addr().String()
	}
	if address, err := netip.ParseAddr(host); err == nil {
		return address.String()
	}
	return host
}

// ignoredRanges reports the ACLs for address ranges of a Kafka that stores them as text and matches nobody with them.
func (a Access) ignoredRanges(ctx context.Context, c Client) ([]verdict.Note, error) {
	var ranges []string
	for _, b := range a.bindings {
		if _, ok := acl.ParseRange(b.Host); ok {
			ranges = append(ranges, b.Host)
		}
	}
	if len(ranges) == 0 {
		return nil, nil
	}
	missing, err := c.MissingCapabilities(ctx, source.EnforcesACLRanges)
	if len(missing) == 0 {
		return nil, err
	}
	return []verdict.Note{{Area: verdict.ACLs, Level: verdict.Warn, ID: verdict.IDAbout("address-ranges", ranges...),
		Detail: "ACLs for these address ranges apply here, but Kafka ignores them before 4.4: " + phrase.Names(ranges),
		Fix:    "remove them at the source, or accept this finding if they should apply after a failover"}}, nil
}

// resolve leaves out the names that do not resolve, which the routing item reports.
func resolve(ctx context.Context, addresses []string) (ips []string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, address := range addresses {
		host, _, _ := config.SplitAddress(address)
		found, _ := net.DefaultResolver.LookupHost(ctx, host)
		ips = append(ips, found...)
	}
	return ips
}
