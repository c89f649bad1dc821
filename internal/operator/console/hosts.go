package console

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// guardHosts defends an API without a token against DNS rebinding, where a web page points its
// own host name at the node and so passes the browser's same-origin check. With a token there is
// nothing to defend: the page does not have it.
func (s *Server) guardHosts(next http.Handler) http.Handler {
	if s.access.Tokens != nil {
		return next
	}
	loopback := IsLoopback(s.ln)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if open[r.URL.Path] || knownHost(r.Host, s.access.Hosts) || !loopback && !fromBrowser(r.Header) {
			next.ServeHTTP(w, r)
			return
		}
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		s.access.Audit.HTTPRefused("site", client, r.Method, r.URL.Path)
		writeJSON(w, http.StatusForbidden, Problem{Error: fmt.Sprintf(
			"host %q is not a name of this node: use its IP address, add the name to http.allowed.hosts, or set http.token.file", r.Host)})
	})
}

// IsLoopback reports whether only this machine can reach a listener.
func IsLoopback(ln net.Listener) bool {
	addr, ok := ln.Addr().(*net.TCPAddr)
	return ok && addr.IP.IsLoopback()
}

// knownHost reports whether a Host header is one that no other site can control.
func knownHost(header string, names []string) bool {
	host := (&url.URL{Host: header}).Hostname()
	if _, err := netip.ParseAddr(host); err == nil || header == "" {
		return true
	}
	same := func(name string) bool {
		return name != "" && strings.EqualFold(strings.TrimSuffix(name, "."), strings.TrimSuffix(host, "."))
	}
	return same("localhost") || slices.ContainsFunc(names, same)
}

// fromBrowser distinguishes browsers from scripts and scrapers. Over plain HTTP a same-origin GET
// has neither Origin nor Sec-Fetch-Site, so the headers that browsers add by default count too.
func fromBrowser(h http.Header) bool {
	if h["Origin"] != nil || h["Sec-Fetch-Site"] != nil {
		return true
	}
	if h["Sec-Fetch-Mode"] != nil { // Node.js; a page cannot set it, and a browser never sends it alone
		return false
	}
	agent := h.Get("User-Agent")
	return h["Accept-Language"] != nil || h["Referer"] != nil || strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell")
}
