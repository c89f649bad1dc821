package console

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

type boundTo struct {
	net.Listener
	ip string
}

func (l boundTo) Addr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(l.ip)} }

func TestHostGuard(t *testing.T) {
	f := func(want int, bound, token, target string, headers ...string) {
		t.Helper()
		s := &Server{ln: boundTo{ip: bound}, access: Access{Tokens: tokensOf(t, token, ""), Hosts: []string{"", "n1.example"}}}
		r, w := httptest.NewRequest(http.MethodGet, "http://"+target, nil), httptest.NewRecorder()
		for _, h := range headers {
			name, value, _ := strings.Cut(h, ": ")
			r.Header.Set(name, value)
		}
		s.guardHosts(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s on %s with %q: status %d, want %d", target, bound, headers, w.Code, want)
		}
	}
	for _, bound := range []string{"127.0.0.1", "::"} {
		for _, host := range []string{"localhost:1", "LOCALHOST.", "127.0.0.1:1", "[::1]:1", "N1.example.:1"} {
			f(200, bound, "", host+"/metrics", "Origin: http://"+host)
		}
		for _, host := range []string{"other.invalid:1", "localhost.other.invalid", "127.0.0.1.other.invalid", "n1.example.other.invalid"} {
			for _, h := range []string{"Origin: http://" + host, "Sec-Fetch-Site: same-origin", "Accept-Language: ", "User-Agent: Mozilla/5.0", "Referer: x"} {
				f(403, bound, "", host+"/api/v1/cluster/backup", h)
			}
		}
		f(200, bound, "", "other.invalid/readyz", "User-Agent: Mozilla/5.0")
		f(200, bound, token, "other.invalid/metrics", "User-Agent: Mozilla/5.0")
	}
	f(403, "127.0.0.1", "", "other.invalid/metrics", "User-Agent: curl/8")
	f(200, "::", "", "other.invalid/metrics", "User-Agent: Prometheus/3")
	f(200, "::", "", "other.invalid/metrics", "Accept-Language: *", "Sec-Fetch-Mode: cors")
}
