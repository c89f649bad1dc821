//go:build deploy

package deploy_test

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"tidemark/internal/testkit/ports"
	"tidemark/test/process"
)

// container is a command line and the files mounted for it.
type container struct {
	host      string
	args      []string
	files     map[string]string
	tokenFile string
}

// startContainers runs each container as a process with its own loopback address and root
// directory. Only addresses, ports and the prefix of paths are rewritten.
func startContainers(t *testing.T, containers []container) (nodes []*process.Node) {
	kafka, http := fmt.Sprint(ports.Free(t)), fmt.Sprint(ports.Free(t))
	address := func(i int) string { return fmt.Sprint("127.0.0.", 11+i) }
	pairs := []string{"9092", kafka, "9644", http, "2379", fmt.Sprint(ports.Free(t)), "2380", fmt.Sprint(ports.Free(t))}
	for i, c := range containers {
		pairs = append(pairs, c.host+":", address(i)+":")
	}
	for i, c := range containers {
		dir := t.TempDir()
		local := strings.NewReplacer(append(pairs, "0.0.0.0", address(i), "=/", "="+dir+"/")...)
		for path, text := range c.files {
			write(t, dir+path, local.Replace(text))
		}
		p := process.NewNode(t, process.Binary(t, "test-deploy"))
		p.Addr, p.HTTP, p.Env = address(i)+":"+kafka, address(i)+":"+http, []string{"TIDEMARK_TOKEN_FILE=" + dir + c.tokenFile}
		for _, arg := range c.args {
			p.Args = append(p.Args, local.Replace(arg))
		}
		p.MustStart()
		nodes = append(nodes, p)
	}
	for _, n := range nodes {
		awaitProtected(t, n)
	}
	status := nodes[0].Run("cluster", "status")
	for _, n := range nodes {
		if !strings.Contains(status, n.Addr) {
			t.Fatalf("%s is not in the cluster:\n%s", n.Addr, status)
		}
	}
	return nodes
}

type manifest struct {
	Kind string
	Data map[string]string
	Spec struct {
		Replicas    int
		ServiceName string `yaml:"serviceName"`
		Template    struct {
			Spec struct {
				Containers []struct {
					Args   []string
					Mounts []map[string]string `yaml:"volumeMounts"`
				}
			}
		}
	}
}

func TestHelmChart(t *testing.T) {
	const chart = root + "/deploy/helm/tidemark"
	run(t, "helm", "lint", "--strict", chart, "--set", "image=tidemark,tokenSecret=a,extraSecret=b,storage.className=c")
	byKind := map[string]manifest{}
	for text := range strings.SplitSeq(run(t, "helm", "template", "dr", chart, "-n", "kafka", "--set", "image=tidemark"), "\n---\n") {
		var m manifest
		must(t, yaml.Unmarshal([]byte(text), &m))
		byKind[m.Kind] = m
	}
	set := byKind["StatefulSet"].Spec
	pod, mounts := set.Template.Spec.Containers[0], map[string]string{}
	for _, m := range pod.Mounts {
		mounts[m["name"]] = m["mountPath"] + "/"
	}
	files := map[string]string{mounts["config"] + "server.properties": byKind["ConfigMap"].Data["server.properties"]}
	for name, encoded := range byKind["Secret"].Data {
		token, err := base64.StdEncoding.DecodeString(encoded)
		must(t, err)
		files[mounts["tokens"]+name] = string(token)
	}
	var pods []container
	for i := range set.Replicas {
		pods = append(pods, container{
			host: fmt.Sprintf("dr-%d.%s.kafka.svc.cluster.local", i, set.ServiceName), files: files, tokenFile: mounts["tokens"] + "admin.token",
			args: strings.Fields(strings.ReplaceAll(strings.Join(pod.Args, " "), "$(POD_INDEX)", fmt.Sprint(i))),
		})
	}
	nodes := startContainers(t, pods)
	source := mirrorSource(t, nodes[2])
	t.Run("monitoring", func(t *testing.T) { monitor(t, nodes) })
	failOver(t, nodes[1], source)
}

const secretPath = "/run/secrets/admin.token"

func TestCompose(t *testing.T) {
	var project struct {
		Services map[string]struct{ Entrypoint, Command []string }
	}
	must(t, json.Unmarshal([]byte(run(t, "docker-compose", "-f", root+"/deploy/compose.yaml", "config", "--format", "json")), &project))
	var services []container
	files := map[string]string{secretPath: rand.Text()}
	for name, s := range project.Services {
		services = append(services, container{name, append(s.Entrypoint[1:], s.Command...), files, secretPath})
	}
	n := startContainers(t, services)[2]
	failOver(t, n, mirrorSource(t, n))
}

func TestDockerfileCommand(t *testing.T) {
	c := container{host: "tidemark", files: map[string]string{secretPath: rand.Text()}, tokenFile: secretPath}
	must(t, json.Unmarshal([]byte(regexp.MustCompile(`\nCMD (.*)`).FindStringSubmatch(read(t, root+"/deploy/Dockerfile"))[1]), &c.args))
	startContainers(t, []container{c})
}
