package guest

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/authtest"
)

const (
	password = "hunter2secret"

	combinedNode = `# The role of this server.
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
log.dirs=/var/lib/kafka
share.coordinator.state.topic.min.isr=1
`
	brokerNode = `process.roles=broker
controller.quorum.voters=1@c1:9093, \
    2@c2:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://b1:9092
`
	namedListeners = brokerNode + `listeners=EXTERNAL://:9094, internal://0.0.0.0:9092
advertised.listeners=EXTERNAL://outside:9094,\
    internal://b1:19092
inter.broker.listener.name=internal
listener.name.external.ssl.keystore.location=/missing.jks
`
	saslNode = namedListeners + `listener.security.protocol.map=EXTERNAL:SSL,internal:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN,OAUTHBEARER
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
sasl.mechanism.controller.protocol=PLAIN
listener.name.internal.oauthbearer.sasl.server.callback.handler.class=com.example.Handler
`
	scramLogin = `listener.name.internal.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username="broker" \
    password="` + password + `";
`
	plainLogin = `listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username="node" password="` + password + `" user_node="` + password + `";
`
	providers = `config.providers=file,env,vault
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.vault.class=com.example.VaultProvider
`
	plainSite = "PLAINTEXT PLAINTEXT [b1:9092] [c1:9093 c2:9093]"
	saslSite  = "INTERNAL SASL_PLAINTEXT [b1:19092] SCRAM-SHA-512 broker [c1:9093 c2:9093] PLAIN node"
)

// readSite also checks that the password is in no message.
func readSite(t *testing.T, text, address string) (*Site, error) {
	t.Helper()
	var log bytes.Buffer
	site, err := ReadSite(authtest.File(t, text), address,
		slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	if shown := fmt.Sprint(err, log.String()); strings.Contains(shown, password) {
		t.Errorf("the password is in %s", shown)
	}
	return site, err
}

func describeSite(s *Site) string {
	words := []string{s.listener.Name, s.protocol}
	for _, c := range []*source.Config{s.brokers, s.controllers} {
		words = append(words, fmt.Sprint(c.Bootstrap))
		if c.TLS != nil {
			words = append(words, "TLS")
		}
		if c.SASL != nil {
			words = append(words, c.SASL.Mechanism, c.SASL.Username)
		}
		if c.SASL != nil && c.SASL.Password != password {
			words = append(words, "with another password")
		}
	}
	if s.listener.TLS != nil {
		served, _ := s.listener.TLS.GetConfigForClient(nil)
		words = append(words, served.ClientAuth.String())
	}
	if s.isCertified {
		words = append(words, "certified")
	}
	if s.rules != nil {
		words = append(words, fmt.Sprint(s.rules.SuperUsers, s.rules.AllowIfNone))
	}
	return strings.Join(words, " ")
}

func checkSites(t *testing.T, cases map[string][2]string) {
	t.Helper()
	for name, c := range cases {
		site, err := readSite(t, c[0], "127.0.0.1:0")
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := describeSite(site); got != c[1] {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c[1])
		}
	}
}

func TestReadSite(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	t.Setenv("GUEST_TEST_VOTERS", "1@c1:9093,2@c2:9093")
	fromFile := strings.ReplaceAll(scramLogin, password, "${file:"+authtest.File(t, "broker="+password)+":broker}")
	checkSites(t, map[string][2]string{
		"a combined node": {combinedNode, "PLAINTEXT PLAINTEXT [localhost:9092] [localhost:9093]"},
		"a broker":        {brokerNode, plainSite},
		"IPv6":            {brokerNode + "listeners=PLAINTEXT://[::1]:9092", strings.Replace(plainSite, "b1", "[::1]", 1)},
		"controllers with a listener's name": {
			brokerNode + "controller.quorum.voters=\ncontroller.quorum.bootstrap.servers=CONTROLLER://c1:9093,c2:9093", plainSite,
		},
		"an authorizer": {
			brokerNode + "authorizer.class.name=a.B\nsuper.users=User:CN=b,O=x; User:admin\nallow.everyone.if.no.acl.found=TRUE",
			plainSite + " map[User:CN=b,O=x:true User:admin:true] true",
		},
		"SASL":              {saslNode + scramLogin + plainLogin, saslSite},
		"saved on Windows":  {"\ufeff" + strings.ReplaceAll(saslNode+scramLogin+plainLogin, "\n", "\r\n"), saslSite},
		"UTF-16":            {"\xff\xfe" + strings.Join(strings.Split(brokerNode, ""), "\x00") + "\x00", plainSite},
		"config providers":  {saslNode + fromFile + plainLogin + providers + "controller.quorum.voters=${env:GUEST_TEST_VOTERS}", saslSite},
		"unneeded settings": {brokerNode + providers + "log.dirs=${env:GUEST_TEST_UNSET}\nssl.key.password=${vault:kafka:key}", plainSite},
	})
}

func TestReadSiteWithAJAASFile(t *testing.T) {
	jaas := `KafkaServer { org.apache.kafka.common.security.scram.ScramLoginModule required username="broker" password="%s"; };
controller.KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="%[1]s"; };`
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config="+authtest.File(t, fmt.Sprintf(jaas, password)))
	unprefixed := `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="other" password="other";`
	checkSites(t, map[string][2]string{
		"the file alone":               {saslNode, saslSite},
		"a setting comes first":        {saslNode + strings.Replace(plainLogin, `"node"`, `"node2"`, 1), saslSite + "2"},
		"a setting that Kafka ignores": {saslNode + unprefixed, saslSite},
		"no SASL":                      {brokerNode, plainSite},
	})
}

func TestReadSiteWithTLS(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	ca := authtest.NewCA(t)
	own := ca.Issue("broker", time.Hour, "127.0.0.1")
	keys, trusted := authtest.File(t, own.KeyPEM()+own.CertPEM()), authtest.File(t, ca.CertPEM())
	trust := func(prefix string) string {
		return fmt.Sprintf("%sssl.truststore.type=PEM\n%[1]sssl.truststore.location=%s\n", prefix, trusted)
	}
	stores := func(prefix string) string {
		return trust(prefix) + fmt.Sprintf("%sssl.keystore.type=PEM\n%[1]sssl.keystore.location=%s\n", prefix, keys)
	}
	single := brokerNode + "listeners=SSL://b1:9092\nsecurity.inter.broker.protocol=SSL\n" +
		"listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL\n" + stores("")
	const singleSite = "SSL SSL [b1:9092] TLS [c1:9093 c2:9093] TLS "
	const customary = "ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1\nssl.protocol=TLS\nssl.secure.random.implementation=SHA1PRNG\n" +
		"ssl.endpoint.identification.algorithm=\nssl.keymanager.algorithm=SunX509\n"
	saslSSL := saslNode + scramLogin + "listener.security.protocol.map=INTERNAL:SASL_SSL,CONTROLLER:SSL\n" +
		stores("listener.name.internal.") + trust("listener.name.controller.")
	const saslSSLSite = "INTERNAL SASL_SSL [b1:19092] TLS SCRAM-SHA-512 broker [c1:9093 c2:9093] TLS "
	checkSites(t, map[string][2]string{
		"one listener for all": {single + customary, singleSite + "NoClientCert"},
		"client certificates":  {single + "ssl.client.auth=required", singleSite + "RequireAndVerifyClientCert certified"},
		"upper case": {single + "listener.name.ssl.ssl.client.auth=REQUIRED ",
			singleSite + "RequireAndVerifyClientCert certified"},
		"the listener's own": {single + "ssl.client.auth=required\nlistener.name.ssl.ssl.client.auth=none",
			singleSite + "NoClientCert"},
		"SASL_SSL": {saslSSL + "ssl.client.auth=required", saslSSLSite + "NoClientCert"},
		"SASL_SSL and certificate": {saslSSL + "listener.name.internal.ssl.client.auth=required",
			saslSSLSite + "RequireAndVerifyClientCert"},
	})
	const hardened = "ssl.cipher.suites=TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256"
	const ofTheImage = "ssl.keystore.filename=k.jks\nssl.keystore.credentials=a\nssl.key.credentials=b\nssl.truststore.filename=t.jks\n"
	checkSites(t, map[string][2]string{
		"keys that Kafka ignores": {single + ofTheImage + "listener.name.ssl.ssl.truststore.credentials=c", singleSite + "NoClientCert"},
		"only the longer keys":    {single + hardened, singleSite + "NoClientCert"},
	})
	checkRunningSite(t, single, singleSite)
	jks := "ssl.keystore.type=JKS\nssl.keystore.password=" + password + "\nssl.keystore.location=" + own.JKS()
	if _, err := readSite(t, single+jks, "127.0.0.1:0"); err == nil || !strings.Contains(err.Error(), "password is wrong") {
		t.Errorf("a wrong password: %v", err)
	}
	if _, err := readSite(t, single+"ssl.keystore.location=", "127.0.0.1:0"); err == nil || !strings.Contains(err.Error(), "ssl.keystore") {
		t.Errorf("no key store: %v", err)
	}
}

// checkRunningSite has a broker with settings that its file lacks.
func checkRunningSite(t *testing.T, file, described string) {
	site, err := readSite(t, file, "127.0.0.1:0")
	authtest.Check(t, err)
	inForce := map[string]string{
		"listener.name.ssl.ssl.client.auth": "required", "authorizer.class.name": "a.B", checkpointInterval: "90000",
	}
	running, err := site.asRunning(inForce)
	authtest.Check(t, err)
	got := describeSite(running)
	if got != described+"RequireAndVerifyClientCert certified map[] false" || running.checkpointTime != 95*time.Second {
		t.Errorf("the running site is %s, with checkpoints within %s", got, running.checkpointTime)
	}
	inForce["super.users"] = ""
	if _, err := site.asRunning(inForce); err == nil || !strings.Contains(err.Error(), "super.users") {
		t.Errorf("undisclosed super users: %v", err)
	}
}

func TestCanonicalName(t *testing.T) {
	records := map[string][]string{"b1": {"fd00::1", "10.0.0.1"}, "10.0.0.1": {"b1.example."}, "b2": {"10.0.0.2"}}
	lookUp := func(key string) ([]string, error) { return records[key], nil }
	for hostname, want := range map[string]string{"b1": "b1.example", "b2": "10.0.0.2", "b3": "b3"} {
		if got := canonicalName(hostname, lookUp, lookUp); got != want {
			t.Errorf("%s: got %s, want %s", hostname, got, want)
		}
	}
}

func TestReadSiteNamesTheCause(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	withPassword := func(text string) string {
		return saslNode + plainLogin + strings.Replace(scramLogin, `"`+password+`"`, text, 1)
	}
	for name, c := range map[string][2]string{
		"an empty file":             {"", "process.roles is not set"},
		"a client's file":           {"bootstrap.servers=b1:9092", "process.roles is not set"},
		"a controller":              {combinedNode + "process.roles=controller", `process.roles is "controller"`},
		"ZooKeeper":                 {"broker.id=0\nzookeeper.connect=localhost:2181", "ZooKeeper"},
		"no controllers":            {brokerNode + "controller.quorum.voters=", "controller.quorum.bootstrap.servers"},
		"a voter without a port":    {brokerNode + "controller.quorum.voters=1@c1", `"1@c1"`},
		"no inter-broker listener":  {brokerNode + "listeners=SSL://b1:9092", "inter-broker listener PLAINTEXT"},
		"no protocol":               {namedListeners, "listener.security.protocol.map has no entry for INTERNAL"},
		"no controllers' protocol":  {brokerNode + "listener.security.protocol.map=PLAINTEXT:PLAINTEXT", "no entry for CONTROLLER"},
		"no login":                  {saslNode + plainLogin, "KAFKA_OPTS"},
		"no login for controllers":  {saslNode + scramLogin, "listener.name.controller.plain.sasl.jaas.config"},
		"an open quote":             {withPassword(`"` + password), "sasl.jaas.config"},
		"a stray word":              {withPassword(`"a" ` + password), "sasl.jaas.config"},
		"a space after a backslash": {saslNode + plainLogin + strings.ReplaceAll(scramLogin, "\\\n", "\\ \n"), "sasl.jaas.config"},
		"an unset variable":         {brokerNode + providers + "controller.quorum.voters=${env:GUEST_TEST_UNSET}", "GUEST_TEST_UNSET"},
		"an unset authorizer":       {brokerNode + providers + "authorizer.class.name=${env:GUEST_TEST_UNSET}", "GUEST_TEST_UNSET"},
		"a missing secret":          {withPassword(`"${file:/missing/secrets:a}"`) + providers, "/missing/secrets"},
		"a Java provider":           {withPassword(`"${vault:kafka:a}"`) + providers, `config provider "vault"`},
		"an unlisted provider":      {withPassword(`"${env:A}"`), "config.providers"},
	} {
		if _, err := readSite(t, c[0], "127.0.0.1:0"); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", name, err, c[1])
		}
	}
}

func TestGuestAddress(t *testing.T) {
	hostname, err := os.Hostname()
	authtest.Check(t, err)
	hostname = canonicalName(hostname, net.LookupHost, net.LookupAddr)
	const everywhere = "listeners=PLAINTEXT://0.0.0.0:9092\nadvertised.listeners=PLAINTEXT://127.0.0.1:9092"
	for _, c := range []struct{ listeners, address, want string }{
		{"listeners=PLAINTEXT://127.0.0.1:9092", "", "127.0.0.1:9092 127.0.0.1 127.0.0.1:0"},
		{everywhere, "", "127.0.0.1:9092 127.0.0.1 :0"},
		{everywhere, "guest:7000", "127.0.0.1:9092 guest :7000"},
		{"listeners=", "guest:7000", net.JoinHostPort(hostname, "9092") + " guest :7000"},
	} {
		site, err := readSite(t, brokerNode+c.listeners, c.address)
		authtest.Check(t, err)
		if got := site.brokers.Bootstrap[0] + " " + site.host + " " + site.listener.Address; got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	for _, address := range []string{"guest", ":7000", "guest:70000", "0.0.0.0:7000"} {
		if _, err := readSite(t, brokerNode+everywhere, address); err == nil || !strings.Contains(err.Error(), "HOST:PORT") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
