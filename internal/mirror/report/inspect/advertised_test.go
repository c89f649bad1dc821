package inspect

import (
	"net"
	"strconv"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/ports"
)

func TestAdvertisedAddressesOfASecuredListener(t *testing.T) {
	listen := func() int32 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = ln.Close() })
		return int32(ln.Addr().(*net.TCPAddr).Port)
	}
	own, kafka, proxy, closed := listen(), listen(), listen(), int32(ports.Free(t))
	node := config.Default()
	node.Listeners = []config.Listener{{Name: "SSL", Port: own}}
	for name, c := range map[string]struct {
		host string
		port int32
		want string
	}{
		"its own":                  {"127.0.0.1", own, ""},
		"a proxy":                  {"127.0.0.1", proxy, ""},
		"the source's":             {"localhost", kafka, "advertised-elsewhere"},
		"the source's, by address": {"127.0.0.1", kafka, "advertised-elsewhere"},
		"a closed port":            {"127.0.0.1", closed, "advertised-unreachable"},
	} {
		a := Advertised{Node: node}
		endpoints := []meta.Endpoint{{Listener: "SSL", Security: "SSL", Host: c.host, Port: c.port}}
		notes := a.Notes(t.Context(), endpoints, []string{"localhost:" + strconv.Itoa(int(kafka))})
		if got := findingsOf(notes); got != c.want {
			t.Errorf("%s: %+v", name, notes)
		}
	}
}
