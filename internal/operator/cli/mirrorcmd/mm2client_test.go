package mirrorcmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestImportMM2Client(t *testing.T) {
	t.Setenv("CLIENT_ID", "right")
	const dedicated = "\uFEFFclusters=a,b\ra->b.enabled=true\ra->b.emit.heartbeats.enabled=true\ra.bootstrap.servers=SSL://x:1\r" +
		"config.providers=env\rconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\r" +
		"a.consumer.client.id=${env:CLIENT_ID}\ra.client.id=wrong\ra.security.protocol=SSL\rsecurity.protocol=PLAINTEXT\rb.ssl.key.password=${env:ONLY_AT_TARGET}\r"
	const connector = `{"name":"m","config":{"connector.class":"MirrorSourceConnector","source.cluster.alias":"a","target.cluster.alias":"b",
"source.cluster.bootstrap.servers":"x:1","target.cluster.bootstrap.servers":"y:1","source.cluster.security.protocol":"SSL","source.consumer.client.id":"${env:CLIENT_ID}"}}`
	for _, text := range []string{dedicated, connector} {
		imp, err := importText(t, text, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(imp.Flow, imp.Spec.Bootstrap, imp.Spec.ClientConfig); got != "a->b[x:1] map[client.id:right security.protocol:SSL]" {
			t.Error(got)
		}
	}
	for _, line := range []string{"topics=${env:ONLY_AT_TARGET}", "a.ssl.key.password=${env:ONLY_AT_TARGET}", "a.ssl.crl=x"} {
		if _, err := importText(t, dedicated+line, ""); !strings.Contains(fmt.Sprint(err), "mm2.properties:12: ") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestImportMM2ConnectorIgnoresADedicatedMirrorMakersKeys(t *testing.T) {
	const connector = `{"connector.class":"org.apache.kafka.connect.mirror.MirrorSourceConnector","clusters":"a,b",%s
"source.cluster.alias":"a","target.cluster.alias":"b","source.cluster.bootstrap.servers":"x:1","topics":"orders"}`
	for _, more := range []string{"", `"a->b.enabled":"true","a->b.topics":"other","a->b.topics.exclude":"orders",`} {
		imp, err := importText(t, fmt.Sprintf(connector, more), "")
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintln(imp.Flow, imp.Spec.Bootstrap, imp.Spec.Topics, imp.Spec.Exclude)
		if want := `a->b [x:1] orders .*\.replica|` + mm2Internal + "\n"; got != want {
			t.Errorf("with %q: got %s, want %s", more, got, want)
		}
	}
}
