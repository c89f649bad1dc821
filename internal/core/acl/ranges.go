package acl

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

var (
	ipv4Range    = regexp.MustCompile(`^\d{1,3}(\.\d{1,3}){3}/\d{1,2}$`)
	leadingZeros = regexp.MustCompile(`\b0+\B`)
)

// HasRange reports whether the host is meant as an address range (KIP-1276). It may be malformed.
func (b Binding) HasRange() bool { return strings.Contains(b.Host, "/") }

// ValidateNew is Validate for a binding that a client creates. Stored and mirrored bindings may be older than
// ranges, so a malformed range is valid there, and matches nobody.
func (b Binding) ValidateNew() error {
	if _, ok := ParseRange(b.Host); b.HasRange() && !ok {
		return fmt.Errorf("%w: host %.100q is not an address range such as 10.0.0.0/8 or 2001:db8::/32",
			ErrBinding, b.Host)
	}
	return b.Validate()
}

// ParseRange reads an address range in the forms that Kafka accepts. They are more than netip.ParsePrefix knows:
// numbers may have leading zeros, and an IPv6 address may have brackets and a zone.
func ParseRange(host string) (_ netip.Prefix, ok bool) {
	address, length, isRange := strings.Cut(host, "/")
	if !isRange {
		return netip.Prefix{}, false
	}
	bits, err := strconv.Atoi(length)
	if err != nil || !strings.Contains(address, ":") && !ipv4Range.MatchString(host) {
		return netip.Prefix{}, false
	}
	if strings.HasPrefix(address, "[") && strings.HasSuffix(address, "]") {
		address = address[1 : len(address)-1]
	}
	first, err := netip.ParseAddr(address)
	if err != nil {
		first, err = netip.ParseAddr(leadingZeros.ReplaceAllString(address, ""))
	}
	if err != nil || first.Is4In6() {
		return netip.Prefix{}, false
	}
	prefix, err := first.Prefix(bits)
	return prefix, err == nil
}

// Covers reports whether a binding's host applies to a client's address, or to every address of a range.
// IPv4 ranges cover only IPv4 clients, and IPv6 ranges only IPv6 clients.
func Covers(host, client string) bool {
	if host == Wildcard || host == client {
		return true
	}
	outer, ok := ParseRange(host)
	if !ok {
		return false
	}
	if inner, ok := ParseRange(client); ok {
		return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
	}
	address, err := netip.ParseAddr(client)
	return err == nil && outer.Contains(address.WithZone("").Unmap())
}
