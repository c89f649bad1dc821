//go:build deploy

package deploy_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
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
	client, peer := fmt.Sprint(ports.Free(t)), fmt.Sprint(ports.Free(t))
	pairs := []string{"9092", kafka, "9644", http, "2379", client, "2380", peer}
	for i, c := range containers {
		pairs = append(pairs, c.host+":", address(i)+":")
	}
	for i, c := range containers {
		dir := t.TempDir()
		local := strings.NewReplacer(append(pairs, "0.0.0.0", address(i), "=/", "="+dir+"/")...)
		for path, text := range c.files {
			write(t, dir+path, text)
		}
		p := process.NewNode(t, process.Binary(t, "test-deploy")).WithoutTrial()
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
	if len(nodes) > 1 {
		requireClosedQuorum(t, address(0)+":"+client, address(0)+":"+peer)
	}
	status := nodes[0].Run("cluster", "status")
	for _, n := range nodes {
		if !strings.Contains(status, n.Addr) {
			t.Fatalf("%s is not in the cluster:\n%s", n.Addr, status)
		}
	}
	return nodes
}

const secretPath = "/run/secrets/admin.token"

func TestCompose(t *testing.T) {
	var project struct {
		Services map[string]struct{ Entrypoint, Command []string }
	}
	must.NoError(t, json.Unmarshal([]byte(run(t, "docker-compose", "-f", root+"/deploy/compose.yaml", "config",
		"--format", "json")), &project))
	var services []container
	dir := t.TempDir()
	command := regexp.MustCompile(`#\s+(openssl req .*)`).FindStringSubmatch(read(t, root+"/deploy/compose.yaml"))[1]
	run(t, "sh", "-c", `cd "$0" && `+command, dir)
	key := read(t, dir+"/quorum.key")
	files := map[string]string{secretPath: rand.Text(), "/run/secrets/quorum.key": key,
		"/run/secrets/quorum.crt": forLoopback(t, read(t, dir+"/quorum.crt"), key, "n1", "n2", "n3")}
	for name, s := range project.Services {
		services = append(services, container{name, append(s.Entrypoint[1:], s.Command...), files, secretPath})
	}
	n := startContainers(t, services)[2]
	failOver(t, n, mirrorSource(t, n))
}

func TestDockerfileCommand(t *testing.T) {
	c := container{host: "tidemark", files: map[string]string{secretPath: rand.Text()}, tokenFile: secretPath}
	command := regexp.MustCompile(`\nCMD (.*)`).FindStringSubmatch(read(t, root+"/deploy/Dockerfile"))[1]
	must.NoError(t, json.Unmarshal([]byte(command), &c.args))
	startContainers(t, []container{c})
}

func TestDockerfileCopiesWhatMakeNeeds(t *testing.T) {
	dir := t.TempDir()
	stage, _, _ := strings.Cut(read(t, root+"/deploy/Dockerfile"), "RUN make")
	for _, line := range regexp.MustCompile(`\nCOPY (.*) (.*)`).FindAllStringSubmatch(stage, -1) {
		run(t, "sh", "-c", `cd "$0" && mkdir -p "${2%/*}" && cp -R $1 "$2"`, root, line[1], dir+"/"+line[2])
	}
	run(t, "make", "-C", dir, "--dry-run", "build")
}
