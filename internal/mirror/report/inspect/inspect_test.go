package inspect

import (
	"errors"
	"fmt"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/metastore/storetest"
	"tidemark/internal/protocol/auth/tlsconfig"
	"tidemark/internal/protocol/source"
)

func TestLiterals(t *testing.T) {
	for expr, want := range map[string]string{
		"":                  `[] [""]`,
		"orders|order.v2":   `["order.v2" "orders"] []`,
		"a|b|pay-(eu|us).*": `["a" "b"] ["pay-eu" "pay-us"]`,
		`^app\.[0-9]$`:      `[] ["app."]`,
		"(?i)orders":        `[] [""]`,
	} {
		names, prefixes := literals(expr)
		if got := fmt.Sprintf("%q %q", names, prefixes); got != want {
			t.Errorf("%s: got %s, want %s", expr, got, want)
		}
	}
}

func TestListeners(t *testing.T) {
	mutual, err := tlsconfig.NewClient(map[string]string{"ssl.keystore.location": storetest.NewAuthority(t).Certificate("localhost")})
	if err != nil {
		t.Fatal(err)
	}
	scram := source.Config{SASL: &source.SASLConfig{Mechanism: "SCRAM-SHA-512"}}
	for name, c := range map[string]struct {
		src       source.Config
		listeners []config.Listener
		want      verdict.Level
	}{
		"both open":        {source.Config{}, []config.Listener{{Name: "PLAINTEXT"}}, verdict.Pass},
		"both secured":     {scram, []config.Listener{{Name: "SASL_PLAINTEXT"}}, verdict.Pass},
		"other protocol":   {scram, []config.Listener{{Name: "SSL"}}, verdict.Fail},
		"also open":        {scram, []config.Listener{{Name: "SASL_PLAINTEXT"}, {Name: "PLAINTEXT"}}, verdict.Fail},
		"open on loopback": {scram, []config.Listener{{Name: "SASL_PLAINTEXT"}, {Name: "PLAINTEXT", Host: "::1"}}, verdict.Warn},
		"other mechanism":  {source.Config{TLS: mutual, SASL: &source.SASLConfig{Mechanism: "PLAIN"}}, []config.Listener{{Name: "SASL_SSL"}}, verdict.Fail},
		"AWS IAM":          {source.Config{TLS: mutual, SASL: &source.SASLConfig{Mechanism: "AWS_MSK_IAM"}}, []config.Listener{{Name: "SASL_SSL"}}, verdict.Warn},
		"no client auth":   {source.Config{TLS: mutual}, []config.Listener{{Name: "SSL"}}, verdict.Fail},
	} {
		node := *config.Default()
		node.Listeners = c.listeners
		if got := Listeners(&node, &c.src); got[0].Level != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestPlainUsersAreNotAssumed(t *testing.T) {
	for users, want := range map[string]verdict.Level{"": verdict.Warn, "user_a=b": verdict.Pass} {
		node, _, err := config.Resolve([]config.Setting{{Key: "listeners", Value: "SASL_PLAINTEXT://:1"}, {Key: "sasl.enabled.mechanisms", Value: "PLAIN"},
			{Key: "listener.name.sasl_plaintext.plain.sasl.jaas.config", Value: "PlainLoginModule required " + users + ";"}})
		if err != nil {
			t.Fatal(err)
		}
		if got := Listeners(node, &source.Config{SASL: &source.SASLConfig{Mechanism: "PLAIN"}}); got[0].Level != want {
			t.Errorf("%q: %+v", users, got)
		}
	}
}

func TestDisks(t *testing.T) {
	const backlog = 4 << 30
	for disk, want := range map[Disk]verdict.Level{
		{Free: 10 << 30}:                            verdict.Pass,
		{Free: 10 << 30, Used: 100 << 30}:           verdict.Warn,
		{Free: backlog}:                             verdict.Fail,
		{Free: 10 << 30, Fault: errors.New("full")}: verdict.Fail,
	} {
		if got := Disks(1, []Disk{disk}, backlog); got[0].Level != want {
			t.Errorf("%+v: %+v", disk, got)
		}
	}
}
