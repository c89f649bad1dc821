package nodecmd

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/control"
	"tidemark/internal/metastore/member"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/testkit/await"
)

// testDNS maps the first label of a name to its address. It is this process's only name server.
var testDNS sync.Map

func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go resolve(server)
		return client, nil
	}}
}

func resolve(c net.Conn) {
	defer c.Close()
	var size uint16
	if binary.Read(c, binary.BigEndian, &size) != nil {
		return
	}
	msg := make([]byte, size)
	if _, err := io.ReadFull(c, msg); err != nil {
		return
	}
	msg = msg[:12+bytes.IndexByte(msg[12:], 0)+5] // the header and the question
	msg[2], msg[3], msg[11] = 0x85, 0x80, 0
	if ip, ok := testDNS.Load(string(msg[13 : 13+msg[12]])); !ok {
		msg[3] |= 3 // NXDOMAIN
	} else if msg[len(msg)-3] == 1 { // type A
		msg[7] = 1
		msg = append(append(msg, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), ip.(net.IP).To4()...)
	}
	_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(msg))), msg...))
}

// machine runs a node in the background, under a name.
type machine struct {
	t     *testing.T
	name  string
	flags Flags

	stop    func()
	started chan struct{}
	node    *node
	err     error

	mu  sync.Mutex
	log bytes.Buffer
}

func newMachine(t *testing.T, name string, id int32) *machine {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{t: t, name: name, stop: func() {}, flags: Flags{
		NodeID: &id, DataDir: t.TempDir(), Listen: name + ".test:0", HTTP: fmt.Sprintf("%s.test:%d", name, ln.Addr().(*net.TCPAddr).Port),
		Set: []string{"metadata.plaintext=true", "log.dir.reserve.bytes=0", "controlled.shutdown.enable=false"},
	}}
	t.Cleanup(func() {
		m.stop()
		testDNS.Delete(name)
		ln.Close() // it kept wildcard listeners off the port
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, &m.log)
		}
	})
	return m
}

func (m *machine) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.Write(p)
}

func (m *machine) moveTo(host byte) {
	testDNS.Store(m.name, net.IPv4(127, 78, byte(os.Getpid()), host))
}

func (m *machine) start() {
	ctx, cancel := context.WithCancel(context.Background())
	m.mu.Lock()
	m.log.Reset()
	m.mu.Unlock()
	m.started = make(chan struct{})
	go func() {
		defer close(m.started)
		m.node, m.err = Start(ctx, &m.flags, cmdenv.Streams{Err: m})
	}()
	m.stop = sync.OnceFunc(func() {
		cancel()
		<-m.started
		if m.node != nil {
			_ = m.node.Close() // the last nodes have no quorum to deregister from
		}
	})
}

// awaitStart waits until Start has returned.
func (m *machine) awaitStart() {
	m.t.Helper()
	select {
	case <-m.started:
	case <-time.After(time.Minute):
		m.t.Fatalf("%s is still starting", m.name)
	}
}

func (m *machine) awaitLog(text string) {
	m.t.Helper()
	await.Within(m.t, time.Minute, m.name+" logs "+text, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return strings.Contains(m.log.String(), text)
	})
}

// awaitCluster waits until the machines are the voters of one cluster, and returns its id.
func awaitCluster(t *testing.T, all ...*machine) string {
	t.Helper()
	for _, m := range all {
		m.awaitStart()
		if m.err != nil {
			t.Fatal(m.err)
		}
		if got, want := m.node.Broker.ClusterID(), all[0].node.Broker.ClusterID(); got != want {
			t.Fatalf("%s is in cluster %s, want %s", m.name, got, want)
		}
		if b, _ := m.node.Broker.Image().Broker(m.node.Broker.NodeID()); b.Record.HTTP != m.flags.HTTP {
			t.Errorf("registered %s, want %s", b.Record.HTTP, m.flags.HTTP)
		}
	}
	await.Within(t, time.Minute, "all vote", func() bool {
		members, _ := all[0].node.Broker.Members(t.Context())
		return len(members) == len(all) && !slices.ContainsFunc(members, func(m member.Info) bool { return m.Learner || !m.Healthy })
	})
	return all[0].node.Broker.ClusterID()
}

func stopAll(all ...*machine) {
	var work sync.WaitGroup
	for _, m := range all {
		work.Go(m.stop)
	}
	work.Wait()
}

func TestClusterFromSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("forms and restarts a quorum")
	}
	t.Parallel()
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("0123456789abcdef0123"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, b, c := newMachine(t, "a", 0), newMachine(t, "b", 1), newMachine(t, "c", 2)
	defer stopAll(a, b, c)
	for i, m := range []*machine{c, a, b} {
		m.flags.Seeds = strings.Join([]string{a.flags.HTTP, b.flags.HTTP, c.flags.HTTP}, ",")
		m.flags.Set = append(m.flags.Set, "http.token.file="+token)
		m.start()
		m.awaitLog("name to resolve")
		m.moveTo(byte(1 + i))
	}
	id := awaitCluster(t, a, b, c)

	// All return at new addresses. The founder returns first, with an empty disk.
	stopAll(a, b, c)
	a.moveTo(11)
	b.moveTo(12)
	c.moveTo(13)
	a.flags.DataDir = t.TempDir()
	a.start()
	a.awaitLog(b.flags.HTTP + " does not respond")
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 503, "/api/v1/cluster": 503} {
		if got := statusOf(t, a, a.flags.HTTP, path); got != want {
			t.Errorf("%s of a waiting node: %d, want %d", path, got, want)
		}
	}
	b.flags.Set = append(b.flags.Set, "metadata.peer.port=1")
	b.start()
	b.awaitLog("setting=metadata.peer.port")
	a.awaitLog(b.flags.HTTP + " belongs to a cluster")
	c.start()
	a.awaitLog("rejected this node's request to join")
	if b.awaitStart(); b.err != nil {
		t.Fatal(b.err)
	}
	await.NoError(t, time.Minute, "replace the founder", func() error {
		_, err := b.node.Broker.ReplaceNode(t.Context(), 0, false)
		return err
	})
	if got := awaitCluster(t, a, b, c); got != id {
		t.Errorf("cluster %s, want %s", got, id)
	}
}

func statusOf(t *testing.T, m *machine, host, path string) int {
	t.Helper()
	req, _ := http.NewRequest(http.MethodGet, "http://"+m.flags.HTTP+path, nil)
	req.Host = host
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestJoinWaitsForItsNode(t *testing.T) {
	if testing.Short() {
		t.Skip("forms a quorum")
	}
	t.Parallel()
	first, second := newMachine(t, "first", 1), newMachine(t, "second", 2)
	defer stopAll(first, second)
	first.moveTo(21)
	second.moveTo(22)
	first.flags.Join, second.flags.Join = first.flags.HTTP, first.flags.HTTP
	first.start()
	if first.awaitStart(); !errors.Is(first.err, cmdenv.ErrUsage) {
		t.Fatalf("joining itself: %v", first.err)
	}
	second.start()
	second.awaitLog("no response")
	first.flags.Join, first.flags.Set = "", append(first.flags.Set, "http.allowed.hosts=proxy.test")
	first.start()
	awaitCluster(t, first, second)
	for host, want := range map[string]int{first.flags.HTTP: 200, "proxy.test": 200, "other.invalid": 403} {
		if got := statusOf(t, first, host, "/api/v1/cluster/backup"); got != want {
			t.Errorf("Host %s: %d, want %d", host, got, want)
		}
	}
}

// The second start has no node to join through, because the quorum has already admitted it.
func TestFirstStartThatFailsAfterJoining(t *testing.T) {
	if testing.Short() {
		t.Skip("forms a quorum")
	}
	t.Parallel()
	founder, joiner := newMachine(t, "founder", 1), newMachine(t, "joiner", 2)
	defer stopAll(founder, joiner)
	for i, m := range []*machine{founder, joiner} {
		m.moveTo(byte(31 + i))
		m.flags.Seeds = founder.flags.HTTP + "," + joiner.flags.HTTP
	}
	obstacle := filepath.Join(joiner.flags.DataDir, "meta.properties.tmp")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	founder.start()
	joiner.start()
	joiner.awaitStart()
	if joiner.err == nil || !strings.Contains(joiner.err.Error(), "find the cluster") {
		t.Fatalf("the first start: %v", joiner.err)
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	joiner.start()
	awaitCluster(t, founder, joiner)
}

func TestEmptyLogDirBesideTheMetadataOfAMember(t *testing.T) {
	if testing.Short() {
		t.Skip("forms a quorum")
	}
	t.Parallel()
	a, b := newMachine(t, "kept", 1), newMachine(t, "emptied", 2)
	defer stopAll(a, b)
	b.flags.Set = append(b.flags.Set, "metadata.dir="+t.TempDir())
	for i, m := range []*machine{a, b} {
		m.moveTo(byte(41 + i))
		m.flags.Seeds = a.flags.HTTP + "," + b.flags.HTTP
		m.start()
	}
	awaitCluster(t, a, b)
	topic := api.CreateTopic{Name: "orders", Partitions: 1, ReplicationFactor: 2}
	if _, err := b.node.Broker.Topics().Create(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	b.stop()
	own := b.flags.DataDir
	b.flags.DataDir = t.TempDir()
	b.start()
	b.awaitStart()
	if !errors.Is(b.err, control.ErrOtherFolder) {
		t.Fatalf("the start with an empty log directory: %v", b.err)
	}
	b.flags.DataDir = own
	b.start()
	awaitCluster(t, a, b)
}
