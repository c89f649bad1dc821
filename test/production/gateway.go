//go:build kafka

package production

import (
	"crypto/tls"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// startGateway applies the platform's rules between the standby and one broker, and returns its own address.
func (s *Site) startGateway(broker string) string {
	g := relay.Gateway{Admit: s.admit, Edit: s.emulate,
		Edited: []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.CreateTopics, kmsg.IncrementalAlterConfigs}}
	if s.Shape {
		id := s.ca.Issue("gateway", 24*time.Hour, "127.0.0.1")
		certificate, err := tls.X509KeyPair([]byte(id.CertPEM()), []byte(id.KeyPEM()))
		must.NoError(s.t, err)
		g.ServerTLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
		g.ClientTLS = &tls.Config{RootCAs: s.roots(), ServerName: "127.0.0.1"}
	}
	return g.Start(s.t, broker)
}

func (s *Site) admit(key kmsg.Key, version int16) bool {
	if highest, limited := s.Platform.MaxVersions[key]; limited && version > highest {
		s.t.Errorf("%s was sent in version %d, which is not offered", key.Name(), version)
		return false
	}
	return !s.disconnected.Load()
}
