package manual

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// site stands in for the machines of one page. Each gets a directory and a loopback address.
type site struct {
	t         *testing.T
	bin       string
	shared    string // stands for /mnt
	ca        tls.Certificate
	hosts     map[string]*host
	configs   map[string]string // documented path to content
	addresses map[string]string // documented address to actual address
	ids       map[string]string // documented id to actual id
}

type host struct {
	site          *site
	name, ip, dir string
	env           []string
	node          *process.Node
}

func newSite(t *testing.T) *site {
	s := &site{
		t: t, bin: filepath.Join(t.TempDir(), "tidemark"), shared: t.TempDir(), ca: newCertificate(t, nil),
		hosts: map[string]*host{}, addresses: map[string]string{}, ids: map[string]string{},
		configs: map[string]string{"/etc/tidemark/admin.token": rand.Text(), "/etc/tidemark/read.token": rand.Text()},
	}
	self, err := os.Executable()
	must.NoError(t, err)
	must.NoError(t, os.Symlink(self, s.bin))
	return s
}

var hostCount atomic.Int32

func (s *site) host(name string) *host {
	if h := s.hosts[name]; h != nil {
		return h
	}
	ip := fmt.Sprintf("127.77.%d.%d", os.Getpid()%256, 1+hostCount.Add(1)%254)
	h := &host{site: s, name: name, ip: ip, dir: s.t.TempDir()}
	s.hosts[name] = h
	h.node = process.NewNode(s.t, s.bin).WithoutTrial()
	h.node.Addr, h.node.HTTP = h.address("9092"), h.address("9644")
	h.env = []string{
		"PATH=" + filepath.Dir(s.bin) + ":" + os.Getenv("PATH"),
		"TIDEMARK_API=http://" + h.address("9644"), "TIDEMARK_BOOTSTRAP=" + h.address("9092"),
	}
	must.NoError(s.t, os.MkdirAll(h.localize("/etc/tidemark"), 0o700))
	for _, name := range []string{"ca.pem", "source-ca.pem"} {
		writePEM(s.t, h.localize("/etc/tidemark/"+name), tls.Certificate{Certificate: s.ca.Certificate})
	}
	writePEM(s.t, h.localize("/etc/tidemark/node.pem"), newCertificate(s.t, &s.ca, ip))
	return h
}

// address maps a documented port to a free one, the same one each time.
func (h *host) address(port string) string {
	documented := h.name + ".example:" + port
	if h.name == "localhost" { // the tutorial's Kafka
		documented = "localhost:" + port
	}
	if h.site.addresses[documented] == "" {
		h.site.addresses[documented] = fmt.Sprint(h.ip, ":", ports.Free(h.site.t))
	}
	return h.site.addresses[documented]
}

var (
	hostPort    = regexp.MustCompile(`(?:(\w+)\.example|(localhost)|0\.0\.0\.0|127\.0\.0\.1):(\d+)`)
	portSetting = regexp.MustCompile(`\.port=\d+`)
	bucketURL   = regexp.MustCompile(`s3://\S+`)
	systemPath  = regexp.MustCompile(`/(etc|var/lib)/tidemark`)
)

// localize replaces documented ids, addresses and paths with those of this run.
func (h *host) localize(text string) string {
	for documented, actual := range h.site.ids {
		text = strings.ReplaceAll(text, documented, actual)
	}
	text = hostPort.ReplaceAllStringFunc(text, func(addr string) string {
		m := hostPort.FindStringSubmatch(addr)
		return h.site.host(cmp.Or(m[1], m[2], h.name)).address(m[3])
	})
	text = portSetting.ReplaceAllStringFunc(text, func(setting string) string {
		return ".port=" + strings.TrimPrefix(h.address(strings.TrimPrefix(setting, ".port=")), h.ip+":")
	})
	text = strings.ReplaceAll(text, "/mnt/", h.site.shared+"/")
	text = bucketURL.ReplaceAllLiteralString(text, "file://"+h.site.shared)
	return systemPath.ReplaceAllString(text, h.dir+"$0")
}

// shell runs a command and returns its output with the documented addresses and paths.
func (h *host) shell(command string) (output string, exitCode int) {
	ctx, cancel := context.WithTimeout(h.site.t.Context(), 2*timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec "+command)
	cmd.Dir, cmd.Env, cmd.WaitDelay = h.dir, h.env, time.Second
	raw, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		h.site.t.Fatal(err)
	}
	output = strings.ReplaceAll(string(raw), h.dir, "")
	for documented, actual := range h.site.addresses {
		output = strings.ReplaceAll(output, actual, documented)
	}
	return output, cmd.ProcessState.ExitCode()
}

// serve starts a node. Default addresses and directories are replaced, and a few waits shortened.
func (h *host) serve(args []string) {
	if h.node.Running() {
		h.site.t.Fatalf("%s already runs a node", h.name)
	}
	defaults := map[string]string{"--http": "127.0.0.1:9644", "--data-dir": "/var/lib/tidemark"}
	if !slices.Contains(args, "--config") {
		defaults["--listen"] = "127.0.0.1:9092"
	} else {
		args = append(args, "--set=archive.interval.ms=15000")
	}
	for flag, value := range defaults {
		if !slices.Contains(args, flag) {
			args = append(args, flag, h.localize(value))
		}
	}
	if at := slices.Index(args, "--data-dir") + 1; !filepath.IsAbs(args[at]) {
		args[at] = filepath.Join(h.dir, args[at])
	}
	h.node.Args = append(args, "--set=offsets.topic.num.partitions=2", "--set=mirror.metadata.refresh.ms=500", "--set=mirror.watch.source.ms=500")
	h.start()
}

func (h *host) start() {
	h.node.MustStart()
	must.NoError(h.site.t, h.node.AwaitLog("HTTP API is up", "waiting to join or found", "waits for a conversion"))
	if strings.Contains(h.node.Output(), "waits for a conversion") {
		await.NoError(h.site.t, timeout, "the converted node responds", func() error { return h.node.Probe("/healthz") })
	} else if h.node.Args[0] == "standby" { // it creates its mirror after opening the API
		h.run(&step{command: "tidemark mirror status standby"})
	}
}
