package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestSaslHandshakeV0(t *testing.T) {
	t.Parallel()
	b := guardedBroker(t, harness.WithSetting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
		harness.WithSetting("listener.name.sasl_plaintext.plain.sasl.jaas.config", `PlainLoginModule required user_alice="secret";`))
	setPassword(t, b, "alice", "secret")
	for _, mechanism := range []sarama.SASLMechanism{sarama.SASLTypePlaintext, sarama.SASLTypeSCRAMSHA256} {
		for _, password := range []string{"secret", "wrong"} {
			cfg := sarama.NewConfig()
			cfg.Metadata.Retry.Max, cfg.ApiVersionsRequest = 0, false
			s := &cfg.Net.SASL
			s.Enable, s.Version, s.Mechanism, s.User, s.Password = true, sarama.SASLHandshakeV0, mechanism, "alice", password
			s.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{} }
			c, err := sarama.NewClient([]string{at(t, b, "SASL_PLAINTEXT")}, cfg)
			if err == nil {
				_ = c.Close()
			}
			if (err == nil) != (password == "secret") {
				t.Errorf("%s with the %s password: %v", mechanism, password, err)
			}
		}
	}
}

func TestReplicationOutlivesTokens(t *testing.T) {
	t.Parallel()
	issuer := authtest.NewIssuer(t, 2*time.Second)
	var options []harness.Option
	for key, value := range map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "inter.broker.listener.name": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": issuer.URL + "/jwks", "sasl.oauthbearer.token.endpoint.url": issuer.URL + "/token",
		"sasl.oauthbearer.expected.audience": "kafka", "sasl.oauthbearer.clock.skew.seconds": "0",
		"sasl.jaas.config": `OAuthBearerLoginModule required clientId="b" clientSecret="b-secret";`,
	} {
		options = append(options, harness.WithSetting(key, value))
	}
	c := harness.StartCluster(t, 2, options...)
	c.CreateTopic(t, "orders", []types.BrokerID{1, 2}, nil)
	before := issuer.Requests.Load()
	harness.Eventually(t, "the token is refreshed", func() bool { return issuer.Requests.Load() >= before+3 })
	c.ProduceAll(t, "orders", kgo.AllISRAcks(), "v")
	c.AwaitEqual(t, "orders", 1, 2)
}

func TestRequestsCannotUseTheNodesCredentials(t *testing.T) {
	t.Parallel()
	allowed, private := authtest.File(t, "token"), authtest.File(t, "k=hush")
	b := harness.StartBroker(t, harness.WithSetting("mirror.credential.allowlist", filepath.Dir(allowed)))
	ctx, mirrors := harness.Context(t), b.Mirrors()
	const url = "sasl.oauthbearer.token.endpoint.url"
	spec := func(name, key, value string) (s mirrorconfig.Spec) {
		must.NoError(t, json.Unmarshal([]byte(`{"local":true,"-":true}`), &s))
		s.Name, s.Bootstrap = name, []string{b.KafkaAddr()}
		s.ClientConfig = map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": "OAuthBearerLoginModule required;", url: "file:" + allowed}
		s.ClientConfig[key] = value
		return s
	}
	rejected := func(err error, want string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	must.NoError(t, mirrors.Create(ctx, spec("allowed", url, "file://"+allowed)))
	for _, p := range [][2]string{
		{url, " FILE://" + private}, {url, "file:relative"}, {url, "file:" + filepath.Dir(allowed) + "/%2e%2e/file"}, {"ssl.key.location", private}, {"sasl.mechanism", "aws_msk_iam "},
		{"sasl.jaas.config", `Krb5LoginModule required useKeyTab=TRUE keyTab="` + private + `";`}, {"sasl.jaas.config", "Krb5LoginModule required useTicketCache=true;"},
		{"ssl.keystore.location", private},
		{"sasl.jaas.config", `OAuthBearerLoginModule required ssl.keystore.location="` + private + `";`},
	} {
		s := spec("m", p[0], p[1])
		rejected(mirrors.Create(ctx, s), "mirror.credential.allowlist")
		_, err := mirrors.Alter(ctx, "allowed", mirror.Alteration{ClientConfig: s.ClientConfig})
		rejected(err, "mirror.credential.allowlist")
	}
	rejected(mirrors.Create(ctx, spec("m", "config.providers", "file")), "only in files")
	rejected(mirrors.Create(ctx, spec("m", "request.timeout.ms", "${file:"+private+":k}")), "${file:")

	// The node's own command line may name any file, but a request may not redirect that mirror.
	own := spec("own", url, "file:"+private)
	own.Local = true
	must.NoError(t, mirrors.Create(ctx, own))
	_, err := mirrors.Alter(ctx, "own", mirror.Alteration{Topics: new("orders")})
	must.NoError(t, err)
	_, err = mirrors.Alter(ctx, "own", mirror.Alteration{Bootstrap: own.Bootstrap})
	rejected(err, "mirror.credential.allowlist")
}
