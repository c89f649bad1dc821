//go:build s3

package archive

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/storage/archive"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/seaweed"
)

const waitLimit = 2 * time.Minute

// newNode returns a stopped node. It and its commands use the store's identity at the time they start.
func newNode(t testing.TB, settings ...string) *process.Node {
	return process.NewNode(t, process.Binary(t, "archive")).SetCommand("serve").Set("offsets.topic.num.partitions=1").Set(settings...)
}

func startNode(t testing.TB, settings ...string) *process.Node {
	n := newNode(t, settings...)
	n.StartReady()
	return n
}

func connect(t testing.TB, n *process.Node, options ...kgo.Opt) *kgo.Client {
	return kclient.New(t, n.Addr, append(options, kclient.Partitioned(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func createTopic(t testing.TB, cl *kgo.Client, name string, partitions int32) {
	_, err := kadm.NewClient(cl).CreateTopic(t.Context(), partitions, 1, nil, name)
	must.NoError(t, err)
}

func produce(t testing.TB, cl *kgo.Client, count int, record func(i int) *kgo.Record) {
	first := kgo.AbortingFirstErrPromise(cl)
	for i := range count {
		cl.Produce(t.Context(), record(i), first.Promise())
	}
	must.NoError(t, first.Err())
}

// awaitRecords waits until `archive verify` finds a number of records.
func awaitRecords(t testing.TB, n *process.Node, url string, records int) {
	t.Helper()
	await.NoErrorEvery(t, 200*time.Millisecond, waitLimit, "the records are archived", func() error {
		var v archive.Verification
		code, out, said := n.Command("archive", "verify", url, "-o", "json")
		if code != 0 || json.Unmarshal([]byte(out), &v) != nil || v.Records != int64(records) {
			return fmt.Errorf("verify says %s%s", out, said)
		}
		return nil
	})
}

// proxy stands between a node and the store. It counts requests, and can leave some without a response.
type proxy struct {
	endpoint string

	mu       sync.Mutex
	requests []string
	held     int
	hold     func(*http.Request) bool
}

func startProxy(t testing.TB, s *seaweed.Store) *proxy {
	target, err := url.Parse(s.Endpoint)
	must.NoError(t, err)
	p, forward := &proxy{}, httputil.NewSingleHostReverseProxy(target)
	forward.ErrorLog, forward.Transport = log.New(io.Discard, "", 0), &http.Transport{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.admit(r) {
			forward.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // so that the server notices when the client is gone
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	p.endpoint = server.URL
	return p
}

func (p *proxy) admit(r *http.Request) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hold != nil && p.hold(r) {
		p.held++
		return false
	}
	p.requests = append(p.requests, r.Method+" "+r.URL.Path)
	return true
}

// reset forgets the requests so far, and holds the later ones that hold selects.
func (p *proxy) reset(hold func(*http.Request) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests, p.held, p.hold = nil, 0, hold
}

// count returns the number of forwarded requests whose method and path contain a text.
func (p *proxy) count(text string) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, request := range p.requests {
		if strings.Contains(request, text) {
			n++
		}
	}
	return n
}

func (p *proxy) awaitHeld(t testing.TB) {
	await.NoError(t, waitLimit, "a request is held", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.held == 0 {
			return fmt.Errorf("%d have passed", len(p.requests))
		}
		return nil
	})
}

// scrape returns the archive's metrics without their prefix.
func scrape(t testing.TB, n *process.Node) map[string]float64 {
	response, err := http.Get("http://" + n.HTTP + "/metrics")
	must.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must.NoError(t, err)
	metrics := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		var name string
		var number float64
		if _, err := fmt.Sscanf(line, "tidemark_archive_%s %g", &name, &number); err == nil {
			metrics[name] = number
		}
	}
	return metrics
}
