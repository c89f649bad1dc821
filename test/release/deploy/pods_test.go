//go:build deploy

package deploy_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const chart = root + "/deploy/helm/tidemark"

type httpGet struct{ Path, Scheme string }

// manifest has the fields of the chart's objects that the tests act on.
type manifest struct {
	text       string
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct{ Name string }
	Data       map[string]string
	Spec       struct {
		Replicas    int
		ServiceName string `yaml:"serviceName"`
		Template    struct {
			Metadata struct{ Annotations map[string]string }
			Spec     struct {
				Containers []struct {
					Args   []string
					Env    []struct{ Name, Value string }
					Mounts []map[string]string `yaml:"volumeMounts"`
					Probe  struct {
						HTTPGet httpGet `yaml:"httpGet"`
					} `yaml:"readinessProbe"`
					Lifecycle map[string]map[string]httpGet
				}
				Volumes []struct {
					Name      string
					ConfigMap map[string]string `yaml:"configMap"`
					Secret    map[string]string
				}
			}
		}
	}
}

func valuesFile(t *testing.T, values string) string {
	return authtest.File(t, "image: tidemark\n"+values)
}

// render returns the chart's objects by KIND/NAME.
func render(t *testing.T, values string) map[string]manifest {
	t.Helper()
	return parse(t, run(t, "helm", "template", "dr", chart, "-n", "default", "-f", valuesFile(t, values)))
}

func parse(t *testing.T, documents string) map[string]manifest {
	t.Helper()
	objects := map[string]manifest{}
	for text := range strings.SplitSeq(documents, "\n---\n") {
		m := manifest{text: text}
		if must.NoError(t, yaml.Unmarshal([]byte(text), &m)); m.Kind != "" {
			objects[m.Kind+"/"+m.Metadata.Name] = m
		}
	}
	return objects
}

func poolOf(ca *authtest.Identity) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.Cert)
	return pool
}

// release runs the chart's pods as processes, each with a loopback address and a root directory
// of its own. Only addresses, ports and the prefix of paths are rewritten.
type release struct {
	t *testing.T
	// secrets holds the files of each Secret by its name. Generated ones are kept across upgrades.
	secrets map[string]map[string]string
	set     manifest
	pods    []*process.Node
	ports   map[string]string
}

func newRelease(t *testing.T) *release {
	r := &release{t: t, secrets: map[string]map[string]string{}, ports: map[string]string{}}
	for _, port := range []string{"9092", "9094", "9644", "2379", "2380"} {
		r.ports[port] = fmt.Sprint(ports.Free(t))
	}
	for i := range 3 {
		n := process.NewNode(t, process.Binary(t, "test-deploy")).WithoutTrial()
		n.Addr, n.HTTP = podIP(i)+":"+r.ports["9092"], podIP(i)+":"+r.ports["9644"]
		r.pods = append(r.pods, n)
	}
	return r
}

func podIP(i int) string { return fmt.Sprint("127.0.0.", 11+i) }

// apply writes the volumes at once, as the kubelet does. Arguments apply at a pod's next start.
func (r *release) apply(values string) {
	objects := render(r.t, values)
	r.set = objects["StatefulSet/dr"]
	r.keepGenerated(objects)
	spec := r.set.Spec.Template.Spec
	for i, n := range r.pods {
		local, mounts := r.localizer(i), map[string]string{}
		for _, m := range spec.Containers[0].Mounts {
			mounts[m["name"]] = local(m["mountPath"])
		}
		for _, v := range spec.Volumes {
			files := r.secrets[v.Secret["secretName"]]
			if v.ConfigMap != nil {
				files = objects["ConfigMap/"+v.ConfigMap["name"]].Data
			} else if v.Secret == nil {
				continue
			}
			r.mount(mounts[v.Name], files, local)
		}
		n.Args, n.Env = nil, nil
		for _, arg := range spec.Containers[0].Args {
			n.Args = append(n.Args, local(arg))
		}
		for _, e := range spec.Containers[0].Env {
			n.Env = append(n.Env, e.Name+"="+local(e.Value))
		}
	}
}

// keepGenerated stores the Secrets that the chart has generated for the first time.
func (r *release) keepGenerated(objects map[string]manifest) {
	for _, m := range objects {
		if m.Kind != "Secret" || r.secrets[m.Metadata.Name] != nil {
			continue
		}
		files := map[string]string{}
		for name, encoded := range m.Data {
			text, err := base64.StdEncoding.DecodeString(encoded)
			must.NoError(r.t, err)
			files[name] = string(text)
		}
		if files["ca.crt"] != "" && files["ca.crt"] == files["tls.crt"] {
			files["tls.crt"] = forLoopback(r.t, files["tls.crt"], files["tls.key"], "dr-2.dr-nodes.default.svc.cluster.local")
			files["ca.crt"] = files["tls.crt"]
		}
		r.secrets[m.Metadata.Name] = files
	}
}

// mount replaces a directory's files in one step, through a symbolic link.
func (r *release) mount(dir string, files map[string]string, local func(string) string) {
	next := r.t.TempDir()
	for name, text := range files {
		if strings.HasSuffix(name, ".properties") {
			text = local(text)
		}
		write(r.t, next+"/"+name, text)
	}
	must.NoError(r.t, os.MkdirAll(filepath.Dir(dir), 0o700))
	must.NoError(r.t, os.Symlink(next, dir+".next"))
	must.NoError(r.t, os.Rename(dir+".next", dir))
}

func (r *release) localizer(pod int) func(string) string {
	root := r.pods[pod].Dir
	pairs := []string{"0.0.0.0", podIP(pod), "/etc/tidemark", root + "/etc/tidemark", "/var/lib/tidemark", root + "/var/lib/tidemark"}
	for i := range r.pods {
		pairs = append(pairs, fmt.Sprintf("dr-%d.%s.default.svc.cluster.local", i, r.set.Spec.ServiceName), podIP(i))
	}
	for port, actual := range r.ports {
		pairs = append(pairs, ":"+port, ":"+actual, "="+port, "="+actual)
	}
	return func(text string) string {
		return strings.NewReplacer(pairs...).Replace(strings.ReplaceAll(text, "$(POD_INDEX)", fmt.Sprint(pod)))
	}
}

// get performs an httpGet action. Like the kubelet, it does not verify certificates.
func (r *release) get(pod int, action httpGet) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Get(strings.ToLower(action.Scheme) + "://" + r.pods[pod].HTTP + action.Path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return nil
}

func (r *release) ready(pod int) error {
	return r.get(pod, r.set.Spec.Template.Spec.Containers[0].Probe.HTTPGet)
}

func (r *release) awaitReady(pods ...int) {
	r.t.Helper()
	for _, i := range pods {
		await.NoError(r.t, patience, fmt.Sprintf("pod %d is ready", i), func() error {
			if !r.pods[i].Running() {
				r.t.Fatalf("pod %d exited: %s", i, r.pods[i].LastLine())
			}
			return r.ready(i)
		})
	}
}

func (r *release) startAll() {
	r.t.Helper()
	for _, n := range r.pods {
		n.MustStart()
	}
	r.awaitReady(0, 1, 2)
}

// terminate runs a pod's preStop hook and then sends SIGTERM, whatever the hook's result.
func (r *release) terminate(pod int) error {
	hook := r.get(pod, r.set.Spec.Template.Spec.Containers[0].Lifecycle["preStop"]["httpGet"])
	return errors.Join(hook, r.pods[pod].Stop())
}
