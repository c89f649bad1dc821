package source

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"tidemark/internal/testkit/authtest"
)

func TestClientFile(t *testing.T) {
	t.Setenv("MIRROR_PASSWORD", `p"w`)
	f := ReadClientFile(authtest.File(t, "\uFEFFbasic.auth.user.info=hush\nsecurity.protocol=sasl_plaintext \n"+`
metadata.broker.list=SASL_PLAINTEXT://a:1
connections.max.idle.ms=-1
sasl.mechanisms=PLAIN
sasl.username=u
sasl.password=${env:MIRROR_PASSWORD}
config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider`))
	c, err := f.Config(nil)
	authtest.Check(t, err)
	if c.Bootstrap[0] != "a:1" || c.SASL.Password != `p"w` || c.MaxIdle != 24*time.Hour {
		t.Errorf("%+v %+v", c, c.SASL)
	}
	if len(f.Warnings) != 1 || !strings.Contains(f.Warnings[0], "file:1: basic.auth") || strings.Contains(fmt.Sprint(f.Props, f.Warnings), "hush") {
		t.Errorf("%v %v", f.Props, f.Warnings)
	}
}

func TestClientFileReportsEveryError(t *testing.T) {
	f := ReadClientFile(authtest.File(t, `sasl.jaas.config=M hush;
ssl.ca.location=missing
ssl.crl.location=x
request.timeout.ms=soon
sasl.login.class=com.example.Login
securty.protocol=SSL
enable.ssl.certificate.verification=false
tidemark.address.map=a:1=b
security.protocol=SASL_SSL
MIIEhushALineOfAKey`))
	_, err := f.Config([]string{"a:1"})
	for line := 1; line <= 8; line++ {
		if text := fmt.Sprint(err, f.Warnings); !strings.Contains(fmt.Sprint(err), fmt.Sprintf("file:%d: ", line)) || strings.Contains(text, "hush") {
			t.Fatalf("line %d: %s", line, text)
		}
	}
}

func TestAddressMapKeepsTheTLSName(t *testing.T) {
	ca := authtest.NewCA(t)
	id := ca.Issue("broker", time.Hour, "private.invalid")
	k := newKfake(t, kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{id.Cert.Raw}, PrivateKey: id.Key}}}))
	tunnel := k.ListenAddrs()[0]
	_, port, _ := net.SplitHostPort(tunnel)
	for advertised, mapping := range map[string]string{"private.invalid:1": "Private.invalid:1=" + tunnel, "private.invalid:" + port: "private.invalid=127.0.0.1"} {
		c := openTo(t, []string{advertised}, map[string]string{"security.protocol": "SSL", "ssl.truststore.location": ca.JKS(), addressMapKey: mapping}, Options{})
		c.cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if address != tunnel {
				return nil, fmt.Errorf("%s was not mapped", address)
			}
			return dialTCP(ctx, address)
		}
		_, err := c.Metadata(t.Context(), nil)
		authtest.Check(t, err)
	}
}
