//go:build kafka && kubernetes

package kubernetes_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

const (
	chart    = "../../../deploy/helm/tidemark"
	patience = 5 * time.Minute
	// Clients reach the pods through a ClusterIP Service and the cluster's DNS, or through NodePort Services.
	inside  = "dr.kafka.svc.cluster.local:9092"
	outside = nodeIP + ":30000," + nodeIP + ":30001," + nodeIP + ":30002"
)

func try(stdin, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	var stderr strings.Builder
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), nil
}

func run(t *testing.T, stdin, name string, args ...string) string {
	t.Helper()
	out, err := try(stdin, name, args...)
	must.NoError(t, err)
	return out
}

// release is the chart's installation "dr" in the namespace "kafka".
type release struct {
	t  *testing.T
	ca *authtest.Identity
}

// newRelease creates the namespace and the Secrets that testdata/values.yaml names.
func newRelease(t *testing.T, s *source) *release {
	r := &release{t: t, ca: newCA(t)}
	r.kubectl("create namespace kafka")
	t.Cleanup(r.remove)
	own := r.ca.Issue("dr", year, "dr.kafka", "dr.kafka.svc.cluster.local", "*.dr-nodes.kafka.svc.cluster.local", nodeIP)
	r.secret("dr-tls", map[string]string{"tls.crt": own.CertPEM(), "tls.key": own.KeyPEM(), "ca.crt": r.ca.CertPEM()})
	r.secret("dr-broker", map[string]string{"username": "broker", "password": "s3cr$t"})
	r.secret("kafka-source", map[string]string{"ca.pem": s.ca.CertPEM(), "client.properties": `security.protocol=SASL_SSL
ssl.truststore.location=/etc/tidemark/mirrors/standby/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="mirror-secret";
`})
	return r
}

func (r *release) remove() {
	if r.t.Failed() {
		for _, command := range []string{"get pods,pvc,jobs -o wide", "events",
			"logs --prefix --tail=15 -l app.kubernetes.io/instance=dr", "logs --prefix -l batch.kubernetes.io/job-name"} {
			out, err := try("", "kubectl", inNamespace(command)...)
			r.t.Logf("kubectl %s: %v\n%s", command, err, out)
		}
	}
	r.kubectl("delete statefulsets,cronjobs --all")
	r.kubectl("delete pods --all --grace-period=1")
	r.kubectl("delete namespace kafka")
	r.kubectl("delete pv --all")
}

func inNamespace(command string) []string {
	return append([]string{"-n", "kafka"}, strings.Fields(command)...)
}

func (r *release) kubectl(command string) string {
	r.t.Helper()
	return run(r.t, "", "kubectl", inNamespace(command)...)
}

func (r *release) helm(command string) {
	r.t.Helper()
	run(r.t, "", "helm", inNamespace(command)...)
}

// tidemark runs a command in a pod, with the given standard input.
func (r *release) tidemark(pod int, command, stdin string) string {
	r.t.Helper()
	return run(r.t, stdin, "kubectl", inPod(pod, command)...)
}

func inPod(pod int, command string) []string {
	return inNamespace(fmt.Sprintf("exec -i dr-%d -- tidemark %s", pod, command))
}

// await repeats a kubectl command until it succeeds and prints want.
func (r *release) await(args []string, want string) {
	r.t.Helper()
	await.NoErrorEvery(r.t, 2*time.Second, patience, strings.Join(args, " "), func() error {
		out, err := try("", "kubectl", args...)
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("%q is not in: %s", want, out)
		}
		return err
	})
}

func (r *release) awaitPods() {
	r.t.Helper()
	r.kubectl(fmt.Sprint("rollout status statefulset/dr --timeout ", patience))
}

func (r *release) awaitPod(pod int) {
	r.t.Helper()
	r.await(inNamespace(fmt.Sprintf("wait --for=condition=Ready pod/dr-%d", pod)), "")
}

func (r *release) secret(name string, files map[string]string) {
	command := "create secret generic " + name
	for key, text := range files {
		command += " --from-file=" + key + "=" + authtest.File(r.t, text)
	}
	r.kubectl(command)
}

// podDirectory returns an empty directory that the pods' user owns.
func podDirectory(t *testing.T) string {
	dir := t.TempDir()
	must.NoError(t, os.Chown(dir, 65532, 65532))
	return dir
}

// addVolume offers an empty volume, as a provisioner would.
func (r *release) addVolume() {
	run(r.t, fmt.Sprintf(`apiVersion: v1
kind: PersistentVolume
metadata: {generateName: data-}
spec: {capacity: {storage: 100Gi}, accessModes: [ReadWriteOnce], hostPath: {path: %q}}`, podDirectory(r.t)), "kubectl", "create", "-f", "-")
}

// application returns the client options of the source's user alice.
func (r *release) application() []kgo.Opt {
	pool := x509.NewCertPool()
	pool.AddCert(r.ca.Cert)
	return []kgo.Opt{
		kgo.DialTLSConfig(&tls.Config{RootCAs: pool}),
		kgo.SASL(scram.Auth{User: "alice", Pass: "alice-secret"}.AsSha512Mechanism()),
		kclient.Partitioned(),
	}
}
