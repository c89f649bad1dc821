package config

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/testkit/authtest"
)

func fileSettings(t *testing.T, lines ...string) []Setting {
	t.Helper()
	settings, err := FromFile(authtest.File(t, strings.Join(lines, "\n")))
	authtest.Check(t, err)
	return settings
}

func TestListenerSecurity(t *testing.T) {
	const plain = "listener.name.a.plain.sasl.jaas.config=PlainLoginModule required;\n"
	const clear = "listener.security.protocol.map=A:SASL_PLAINTEXT\n"
	jaasFile := authtest.File(t, "KafkaServer { PlainLoginModule required; }; a.KafkaServer { Krb5LoginModule required; };")
	for text, want := range map[string]string{
		"sasl.enabled.mechanisms=PLAIN":         "[PLAIN] required",
		plain + "sasl.enabled.mechanisms=PLAIN": "[PLAIN] none",
		plain + "sasl.enabled.mechanisms=\nlistener.name.a.sasl.enabled.mechanisms=PLAIN\nlistener.name.a.ssl.client.auth=requested": "[PLAIN] requested",
		"sasl.jaas.file=" + jaasFile:                           "[GSSAPI] none",
		clear + "sasl.enabled.mechanisms=PLAIN":                "[PLAIN]",
		clear + "sasl.enabled.mechanisms=PLAIN,GSSAPI":         "[GSSAPI]",
		clear + plain + "sasl.enabled.mechanisms=PLAIN,GSSAPI": "[PLAIN GSSAPI]",
	} {
		b, _, err := Resolve(fileSettings(t, "listeners=a://:1", "listener.security.protocol.map=a:sasl_ssl", "inter.broker.listener.name=a",
			"listener.name.a.ssl.keystore.location=k", "ssl.client.auth=REQUIRED ", text))
		authtest.Check(t, err)
		if got := fmt.Sprintln(b.Mechanisms("A"), b.ClientAuth("A")); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestSecuritySettingsAreNeverIgnored(t *testing.T) {
	lines := []string{"ssl.crl=x", "sl.client.auth=required", "SSL.Client.Auth=required", "\u00a0ssl.client.auth=required", "http.token.fil=x", "listners=SSL://:1",
		"listener.name.A.ssl.client.auth=required", "listener.name.a.plain.sasl.jaas.config=M hush;", "listener.name.a.ntlm.sasl.jaas.config=hush",
		"listener.name.a.plain.sasl.server.callback.handler.class=com.example.Ldap", "principal.builder.class=com.example.DefaultKafkaPrincipalBuilder",
		"controller.listener.name=C", "super.users=admin",
		"listeners=CONTROLLER://:1\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT\nprocess.roles=controller"}
	_, _, err := Resolve(fileSettings(t, lines...))
	for i, line := range lines {
		if text := fmt.Sprint(err); !strings.Contains(text, fmt.Sprintf("file:%d: ", i+1)) || strings.Contains(text, "hush") {
			t.Errorf("%s: %v", line, err)
		}
	}
	lines = []string{"confluent.metrics.reporter.sasl.jaas.config=hush", "broker.id=-1", "num.partitons=2", "listener.name.gone.ssl.key.password=hush"}
	if _, warnings, err := Resolve(fileSettings(t, lines...)); err != nil || len(warnings) != len(lines) || strings.Contains(fmt.Sprint(warnings), "hush") {
		t.Errorf("%v, %v", warnings, err)
	}
}

func TestAddressFlags(t *testing.T) {
	for _, tc := range []struct{ file, listen, advertise, want string }{
		{"", "l:1", "a:1", "[PLAINTEXT://l:1] [PLAINTEXT://a:1]"},
		{"listeners=C://:2,SSL://:3\nadvertised.listeners=C://h:2,SSL://h:3", "", "", "[SSL://:3] [SSL://h:3]"},
		{"listeners=C://:2,SASL_SSL://:3", "l:1", "", "[SASL_SSL://l:1] [SASL_SSL://l:1]"},
		{"listeners=PLAINTEXT://:2,SSL://:3\nadvertised.listeners=PLAINTEXT://h:2,SSL://h:3", "l:1", "", "[SSL://l:1] [SSL://h:3]"},
		{"listeners=SSL://0.0.0.0:2,SASL_SSL://:3\ninter.broker.listener.name=SSL", "l:1", "a:1", "[SASL_SSL://l:1 SSL://0.0.0.0:2] [SASL_SSL://a:1 SSL://:2]"},
		{"listeners=SSL://:2", "", "a:1", "[SSL://:2] [SSL://a:1]"},
		{"listeners=PLAINTEXT://:2,SSL://:3", "", "a:2", "[PLAINTEXT://:2 SSL://:3] [PLAINTEXT://a:2 SSL://:3]"},
	} {
		settings := fileSettings(t, "controller.listener.names=c", "ssl.keystore.location=k", tc.file)
		flags, _ := AddressFlags(settings, tc.listen, tc.advertise)
		b, _, err := Resolve(append(settings, flags...))
		authtest.Check(t, err)
		if got := fmt.Sprint(b.Listeners, b.AdvertisedListeners); got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

func TestEnvironment(t *testing.T) {
	t.Setenv("ZONE", "z1")
	environ := []string{"TIDEMARK_NODE_ID=4", "KAFKA_CFG_NODE_ID=3", "KAFKA_CFG_NUM_PARTITIONS=3", "KAFKA_NUM_PARTITIONS=2",
		"TIDEMARK_BROKER_RACK=${env:ZONE}", "TIDEMARK_CONFIG_PROVIDERS=env", "TIDEMARK_CONFIG_PROVIDERS_ENV_CLASS=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		"TIDEMARK_API=x", "TIDEMARK_TOKEN_FILE=x", "TIDEMARK_PORT=tcp://10.0.0.1:1", "TIDEMARK_METADATA_PEER_PORT=tcp://10.0.0.1:1",
		"TIDEMARK_HTTP_SERVICE_HOST=x", "KAFKA_SSL_PORT_9093_TCP_ADDR=x", "KAFKA_SSL_SERVICE_PORT_TLS=1", "TIDEMARK_SSL_DIR=x",
		"TIDEMARK_LISTENERS=SASL_PLAINTEXT://:1", "KAFKA_LISTENER_NAME_SASL__PLAINTEXT_SCRAM___SHA___512_SASL_JAAS_CONFIG=ScramLoginModule required;",
		"KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config=" + authtest.File(t, "KafkaServer { PlainLoginModule required; };")}
	for kafka, partitions := range map[bool]int32{false: 9, true: 3} {
		settings, err := Expand(append(fileSettings(t, "node.id=9", "num.partitions=9"), FromEnvironment(environ, kafka)...))
		authtest.Check(t, err)
		b, warnings, err := Resolve(settings)
		authtest.Check(t, err)
		_, scram := b.Login("SASL_PLAINTEXT", "SCRAM-SHA-512")
		_, plain := b.Login("SASL_PLAINTEXT", "PLAIN")
		if b.NodeID != 4 || b.NumPartitions != partitions || b.Rack != "z1" || scram != kafka || plain != kafka || len(warnings) != 1 {
			t.Errorf("kafka=%v: %+v, %v", kafka, b, warnings)
		}
	}
}
