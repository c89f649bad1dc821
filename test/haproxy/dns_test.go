package haproxy

import (
	"net"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/ports"
)

// defaultHold is how long HAProxy keeps an address without a valid response, unless it is told otherwise.
const defaultHold = 30 * time.Second

func TestHostNamesOutliveTheirNameServer(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes longer than HAProxy's default hold period")
	}
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	source, _ := serve(t, "source")
	routes := []Route{{Listen: ports.Address(t), Source: []string{source}, Standby: []string{source}}}
	s := &site{Proxy: Start(t, "dr", routes), address: routes[0].Listen}
	named := strings.NewReplacer("parse-resolv-conf", "nameserver test "+silent.LocalAddr().String(),
		source, strings.Replace(source, "127.0.0.1", "ipv4@localhost", 1))
	s.write("haproxy.cfg", named.Replace(s.configuration(routes)))
	s.Restart()
	_ = silent.SetDeadline(time.Now().Add(defaultHold + timeout))
	for began := time.Now(); time.Since(began) < defaultHold+10*time.Second; {
		if _, _, err := silent.ReadFrom(make([]byte, 512)); err != nil {
			t.Fatalf("HAProxy does not ask the name server: %v", err)
		}
	}
	expect(t, s.dial(), "source")
}
