//go:build kafka

package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
)

const (
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	oauthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
	oauthLogin  = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"
)

// securedSite is an organization's CA, OAuth issuer and KDC. Its brokers have a listener for
// each way to authenticate: MTLS, SCRAM, PLAIN, OAUTH and KERBEROS. Passwords are USER-secret.
type securedSite struct {
	t      *testing.T
	ca     *authtest.Identity
	issuer *authtest.Issuer
	kdc    *authtest.KDC
}

func newSecuredSite(t *testing.T) *securedSite {
	return &securedSite{t, authtest.NewCA(t), authtest.NewIssuer(t, time.Hour), authtest.StartKDC(t, ports.Free(t))}
}

func (s *securedSite) trust() string {
	return fmt.Sprintf("ssl.truststore.location=%s\nssl.truststore.password=%s\n", s.ca.JKS(), authtest.StorePassword)
}

func keystoreOf(id *authtest.Identity) string {
	return fmt.Sprintf("ssl.keystore.location=%s\nssl.keystore.password=%s\nssl.key.password=%s\n", id.JKS(), authtest.StorePassword, authtest.KeyPassword)
}

// brokerProps are a Kafka broker's security settings. The broker itself is User:kafka.
func (s *securedSite) brokerProps() map[string]string {
	props, err := properties.Parse("", s.trust()+keystoreOf(s.ca.Issue("kafka", time.Hour, "localhost"))+`
listener.security.protocol.map=CLIENT:SSL,INTERNAL:SSL,CONTROLLER:PLAINTEXT,MTLS:SSL,SCRAM:SASL_SSL,PLAIN:SASL_PLAINTEXT,OAUTH:SASL_SSL,KERBEROS:SASL_PLAINTEXT
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:kafka;User:ANONYMOUS
ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=([^,]+),O=Test$/$1/L
listener.name.internal.ssl.endpoint.identification.algorithm=
listener.name.scram.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.scram.scram-sha-512.sasl.jaas.config=`+scramModule+` username="kafka" password="kafka-secret";
listener.name.plain.sasl.enabled.mechanisms=PLAIN
listener.name.plain.plain.sasl.jaas.config=`+plainModule+` username="kafka" password="kafka-secret" \
  user_kafka="kafka-secret" user_app="app-secret" user_mirror="mirror-secret" user_denied="denied-secret";
listener.name.oauth.sasl.enabled.mechanisms=OAUTHBEARER
listener.name.oauth.oauthbearer.sasl.jaas.config=`+oauthModule+` clientId="kafka" clientSecret="kafka-secret";
listener.name.oauth.oauthbearer.sasl.login.callback.handler.class=`+oauthLogin+`
listener.name.oauth.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler
sasl.oauthbearer.token.endpoint.url=`+s.issuer.URL+`/token
sasl.oauthbearer.jwks.endpoint.url=`+s.issuer.URL+`/jwks
sasl.oauthbearer.expected.issuer=`+s.issuer.URL+`
sasl.oauthbearer.expected.audience=kafka
sasl.kerberos.service.name=kafka
listener.name.kerberos.gssapi.sasl.jaas.config=`+s.kdc.Login("kafka/localhost"))
	must.NoError(s.t, err)
	return properties.Map(props)
}

// clientFile writes a user's client properties for a listener; later lines override earlier ones.
func (s *securedSite) clientFile(listener, user string, more ...string) string {
	var text string
	switch listener {
	case "MTLS":
		text = "security.protocol=SSL\n" + s.trust() + keystoreOf(s.ca.Issue(strings.ToUpper(user), time.Hour))
	case "SCRAM":
		text = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n" + s.trust() + passwordLogin(scramModule, user, user+"-secret")
	case "PLAIN":
		text = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" + passwordLogin(plainModule, user, user+"-secret")
	case "OAUTH":
		text = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n" + s.trust() + fmt.Sprintf(
			"sasl.login.callback.handler.class=%s\nsasl.oauthbearer.token.endpoint.url=%s/token\nsasl.jaas.config=%s clientId=%q clientSecret=%q;\n",
			oauthLogin, s.issuer.URL, oauthModule, user, user+"-secret")
	case "KERBEROS":
		text = "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config=" + s.kdc.Login(user) + "\n"
	}
	return authtest.File(s.t, text+strings.Join(more, "\n"))
}

func passwordLogin(module, user, password string) string {
	return fmt.Sprintf("sasl.jaas.config=%s username=%q password=%q;\n", module, user, password)
}

func (s *securedSite) admin(address string) *kgo.Client {
	cfg, err := source.ReadClientFile(s.clientFile("MTLS", "kafka")).Config([]string{address})
	must.NoError(s.t, err)
	return client(s.t, address, kgo.Dialer(cfg.DialContext))
}

// connectWith asks for metadata with the client that mirrors use.
func connectWith(t *testing.T, file, address string) error {
	cfg, err := source.ReadClientFile(file).Config([]string{address})
	if err != nil {
		return err
	}
	c := source.Open(cfg, source.Options{})
	defer c.Close()
	_, err = c.Metadata(t.Context(), nil)
	return err
}
