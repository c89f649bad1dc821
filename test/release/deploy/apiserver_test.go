//go:build deploy

package deploy_test

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/process"
)

// apiServer is a kube-apiserver on loopback. It validates and stores objects; nothing runs them.
type apiServer struct {
	url, token, kubeconfig string
	client                 *http.Client
}

func startAPIServer(t *testing.T) *apiServer {
	dir, ca, port := t.TempDir(), authtest.NewCA(t), ports.Free(t)
	s := &apiServer{url: fmt.Sprint("https://localhost:", port), token: rand.Text(), kubeconfig: dir + "/kubeconfig"}
	s.client = &http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: poolOf(ca)}}}
	own := ca.Issue("kube-apiserver", time.Hour, "localhost")
	write(t, dir+"/ca.pem", ca.CertPEM())
	write(t, dir+"/server.pem", own.CertPEM()+own.KeyPEM())
	write(t, dir+"/tokens.csv", s.token+",admin,1,system:masters\n")
	write(t, s.kubeconfig, fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
clusters: [{name: test, cluster: {server: %q, certificate-authority: ca.pem}}], users: [{name: test, user: {token: %q}}],
contexts: [{name: test, context: {cluster: test, user: test}}]}`, s.url, s.token))
	etcd, peer := "http://"+ports.Address(t), "http://"+ports.Address(t)
	start(t, &process.Process{Bin: "etcd", Args: []string{"--data-dir", dir + "/etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer}})
	start(t, &process.Process{Bin: "kube-apiserver", Args: []string{"--etcd-servers", etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		fmt.Sprint("--secure-port=", port), "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--tls-cert-file", dir + "/server.pem", "--tls-private-key-file", dir + "/server.pem", "--token-auth-file", dir + "/tokens.csv",
		"--service-account-issuer", s.url, "--service-account-key-file", dir + "/server.pem", "--service-account-signing-key-file", dir + "/server.pem"}})
	await.NoErrorEvery(t, 250*time.Millisecond, patience, "kube-apiserver is up", func() error { return s.request(http.MethodGet, "/api/v1/namespaces/default", "") })
	return s
}

func (s *apiServer) request(method, path, body string) error {
	req, err := http.NewRequest(method, s.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/yaml"}}
	response, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode >= 300 {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return nil
}

// validate has the server check an object as if it were created, and reject unknown fields.
func (s *apiServer) validate(m manifest) error {
	group, resource := "/apis/", strings.Replace(strings.ToLower(m.Kind), "policy", "policie", 1)+"s"
	if m.APIVersion == "v1" {
		group = "/api/"
	}
	return s.request(http.MethodPost, group+m.APIVersion+"/namespaces/default/"+resource+"?dryRun=All&fieldValidation=Strict", m.text)
}

func TestKubernetesAcceptsTheChart(t *testing.T) {
	s := startAPIServer(t)
	const external = "external: {addresses: ['a.example:30001', 'b.example:30002', '[2001:db8::1]:30003'], "
	const secured = "tls: {secret: t}\nsasl: {secret: s}\n"
	const everything = secured + external + "annotations: {dns: $(SERVICE).example}, loadBalancerSourceRanges: [10.0.0.0/8]}\n" +
		"mirrors: {A_b: {source: 'k:9092', secret: m}}\ntokenSecret: a\nextraSecret: b\nmaintenance: true\n"
	for _, values := range []string{"", everything, external + "type: NodePort, allowPlaintext: true}\n", "replicas: 5\nstorage: {className: c}\n"} {
		run(t, "helm", "lint", "--strict", chart, "-f", valuesFile(t, values))
		for _, m := range render(t, values) {
			if err := s.validate(m); err != nil {
				t.Errorf("%s %s with %q: %v", m.Kind, m.Metadata.Name, values, err)
			}
		}
	}
	broken := render(t, "")["StatefulSet/dr"]
	if broken.text = strings.Replace(broken.text, "preStop", "preHalt", 1); s.validate(broken) == nil {
		t.Error("the server accepts an unknown field")
	}

	// An upgrade may change no immutable field, and must keep the generated tokens.
	released := t.TempDir()
	run(t, "sh", "-c", `git -C "$0" archive 8d165e7:deploy/helm/tidemark | tar -x -C "$1"`, root, released)
	helm := func(args ...string) string {
		return output(t, exec.Command("helm", append(args, "--kubeconfig", s.kubeconfig, "-n", "default")...))
	}
	token := func() string { return parse(t, helm("get", "manifest", "dr"))["Secret/dr-tokens"].Data["admin.token"] }
	helm("install", "dr", released, "--set", "image=tidemark")
	before := token()
	if helm("upgrade", "dr", chart, "--reuse-values"); before == "" || token() != before {
		t.Error("the upgrade replaced the admin token")
	}
	withDefaults := []string{"upgrade", "dr", chart, "--set", "image=tidemark", "--kubeconfig", s.kubeconfig, "-n", "default"}
	if out, _ := exec.Command("helm", withDefaults...).CombinedOutput(); !strings.Contains(string(out), "quorum has no TLS") {
		t.Errorf("a rolling update would mix members with and without TLS: %s", out)
	}
	key := func() string { return parse(t, helm("get", "manifest", "dr"))["Secret/dr-quorum"].Data["tls.key"] }
	run(t, "helm", append(withDefaults, "--set", "maintenance=true")...)
	before = key()
	if run(t, "helm", withDefaults...); before == "" || key() != before {
		t.Error("the upgrade replaced the quorum's key")
	}
	helm("upgrade", "dr", chart, "-f", valuesFile(t, everything))
	helm("upgrade", "dr", chart, "-f", root+"/deploy/helm/production.yaml", "-f", valuesFile(t, "serviceAccountName: role\n"+
		"monitoring: {enabled: false}\n"+ // this server lacks the Prometheus operator's resources
		"podAnnotations: {scrape: true}\nvolumes: [{name: hook, configMap: {name: hook}}]\nvolumeMounts: [{name: hook, "+
		"mountPath: /hook}]\n"))
	installed := parse(t, helm("get", "manifest", "dr"))
	nodes, prune := installed["StatefulSet/dr"].text, installed["CronJob/dr-archive-prune"].text
	if !strings.Contains(nodes, "dr-archive-write") || strings.Contains(nodes, "dr-archive-prune") ||
		!strings.Contains(prune, `["archive","prune","s3://backups/kafka","--yes","--window=720h"]`) {
		t.Errorf("the archive's keys or its job are wrong:\n%s\n%s", nodes, prune)
	}
}
