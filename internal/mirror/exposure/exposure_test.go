package exposure

import (
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
)

func TestOpenPorts(t *testing.T) {
	const closed = "listeners=SASL_PLAINTEXT://:1 http.token.file=t ssl.keystore.location=k ssl.truststore.location=ca "
	f := func(settings string, hasOpenMetadata bool, want string) {
		t.Helper()
		var list []config.Setting
		for _, s := range strings.Fields(settings) {
			key, value, _ := strings.Cut(s, "=")
			list = append(list, config.Flag("test", key, value))
		}
		cfg, _, err := config.Resolve(list)
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(Of(cfg, hasOpenMetadata).Ports, "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
	f(closed, false, "")
	f("http.token.file=t", false, "listener PLAINTEXT://127.0.0.1:9092")
	f(closed+"listeners=SASL_SSL://:1,PLAINTEXT://127.0.0.1:2 inter.broker.listener.name=PLAINTEXT", false, "listener PLAINTEXT")
	f(closed+"listeners=SSL://:1", false, "ssl.client.auth=required")
	f(closed+"listeners=SSL://:1 ssl.client.auth=requested", false, "listener SSL")
	f(closed+"listeners=SSL://:1 ssl.client.auth=required", false, "")
	f(closed+"listeners=SSL://:1 ssl.client.auth=required listener.name.ssl.ssl.client.auth=none", false, "listener SSL")
	f(closed+"listeners=PLAINTEXT://:1 ssl.client.auth=required", false, "listener PLAINTEXT")
	f(closed+"http.token.file=", false, "http.token.file")
	f(closed+"http.token.file= http.listener=", false, "")
	f(closed, true, "metadata.ssl.keystore.location")
	f(closed+"metadata=etcd://e:1", true, "metadata.username")
}

func TestWhatCountsAsCredentials(t *testing.T) {
	f := func(protocol, key string, want bool) {
		t.Helper()
		props := map[string]string{"security.protocol": protocol, key: "x"}
		mirroring, returning := &meta.MirrorRecord{ClientConfig: props}, &meta.MirrorRecord{Return: &meta.Return{MirrorConfig: props}}
		if IsSecured(mirroring) != want || IsSecured(returning) != want {
			t.Errorf("%v: want %t", props, want)
		}
	}
	f("", "client.id", false)
	f("PLAINTEXT", "sasl.jaas.config", false)
	f("SSL", "ssl.truststore.location", false)
	f("SSL", "ssl.keystore.location", true)
	f(" ssl ", "ssl.keystore.certificate.chain", true)
	f("sasl_plaintext", "sasl.jaas.config", true)
	f("SASL_SSL", "sasl.jaas.config", true)
}
