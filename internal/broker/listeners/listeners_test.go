package listeners

import (
	"fmt"
	"log/slog"
	"regexp"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/testkit/authtest"
)

func TestBuildRejectsWhatItCannotEnforce(t *testing.T) {
	for text, want := range map[string]string{
		"sasl.enabled.mechanisms=":                   "must name a mechanism",
		"sasl.enabled.mechanisms=OAUTHBEARER,GSSAPI": "unsigned tokens are not supported\n.*keyTab",
		"metadata.join=127.0.0.1:1":                  "cannot join a cluster.*set sasl.jaas.config",
		"metadata.join=127.0.0.1:1\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\nsasl.jaas.config=OAuthBearerLoginModule required;": "cannot join a cluster.*token.endpoint.url",
		"listeners=SSL://:0\nlistener.name.ssl.ssl.keystore.location=missing\nssl.principal.mapping.rules=x":                             "file:3: .*no such file\n.*file:4: .*rule 1",
	} {
		settings, err := config.FromFile(authtest.File(t, "listeners=SASL_PLAINTEXT://:0\n"+text))
		authtest.Check(t, err)
		cfg, _, err := config.Resolve(settings)
		authtest.Check(t, err)
		if _, _, err := Build(t.Context(), cfg, nil, slog.New(slog.DiscardHandler)); !regexp.MustCompile(want).MatchString(fmt.Sprint(err)) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
