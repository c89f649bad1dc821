package source

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
)

const (
	// landingTime is how long Kafka can take to execute a request that it has received. A broker keeps a request for
	// its controller queued for 60 seconds, and then waits 30 for the response.
	landingTime = 90 * time.Second
	// transitTime lets a request reach its broker before a flush, and its effect reach the other brokers afterwards.
	transitTime = time.Second
	flushRetry  = 2 * time.Second
	writesPoll  = 20 * time.Millisecond
)

// OpenWrites tracks the writes of a node's clients that Kafka may still execute. Kafka does not cancel a request whose
// connection has closed, so only its response, a flush or landingTime ends a write. The zero value is ready for use.
type OpenWrites struct {
	mu sync.Mutex
	// guards the following
	sent map[*call]*openWrite
	// lost has the writes whose response will not come, or has not told their outcome.
	lost map[*openWrite]bool
	// everLost counts, by cluster, the admin requests whose connection has ended or that have timed out at Kafka.
	everLost map[string]int
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
}

type openWrite struct {
	route
	kind writeKind
	// isOrphan is set once no caller waits for its response.
	isOrphan bool
}

// route is how a write has gone to its broker.
type route struct {
	cfg                     *Config
	cluster, address, agent string
	remembered              func(clusterID string) []string
}

// tracking connects a connection to its node's OpenWrites. all is nil unless the client is a Writer's.
type tracking struct {
	all *OpenWrites
	route
}

// WriteFilter selects open writes.
type WriteFilter struct {
	Cluster string
	// WithRecords includes the writes of a copy, and WithAwaited those for whose response a caller still waits.
	WithRecords, WithAwaited bool
}

// Brokers returns the addresses at which writes can still take effect, in order.
func (o *OpenWrites) Brokers(f WriteFilter) (addresses []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	add := func(w *openWrite) {
		if w.cluster == f.Cluster && (f.WithRecords || w.kind == adminWrite) && (f.WithAwaited || w.isOrphan) {
			addresses = append(addresses, w.address)
		}
	}
	for _, w := range o.sent {
		add(w)
	}
	for w := range o.lost {
		add(w)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// Unanswered counts the admin requests to a cluster whose outcome no response has shown, since this node started.
func (o *OpenWrites) Unanswered(cluster string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.everLost[cluster]
}

// Close gives up on all writes, and closes the connections that were kept for them.
func (o *OpenWrites) Close() {
	o.mu.Lock()
	o.initLocked()
	o.cancel()
	o.mu.Unlock()
	o.work.Wait()
}

func (o *OpenWrites) initLocked() {
	if o.ctx == nil {
		o.sent, o.lost, o.everLost = map[*call]*openWrite{}, map[*openWrite]bool{}, map[string]int{}
		o.ctx, o.cancel = context.WithCancel(context.Background())
	}
}

// track is called when a request has been written.
func (t tracking) track(k *call, req kmsg.Request) {
	if t.all == nil {
		return
	}
	if k.kind = kindOf(req); k.kind == noWrite {
		return
	}
	t.all.mu.Lock()
	defer t.all.mu.Unlock()
	t.all.initLocked()
	t.all.sent[k] = &openWrite{route: t.route, kind: k.kind}
}

// answered ends a write. The effect of one that nobody has waited for needs time to reach all brokers.
func (t tracking) answered(k *call) {
	if k.kind == noWrite {
		return
	}
	if k.abandoned {
		t.lose(k.kind, true)
	}
	t.all.mu.Lock()
	defer t.all.mu.Unlock()
	delete(t.all.sent, k)
}

// failed is called with the unanswered calls of a connection that has ended.
func (t tracking) failed(calls []*call, why error) {
	for _, kind := range []writeKind{recordWrite, adminWrite} {
		if slices.ContainsFunc(calls, func(k *call) bool { return k.kind == kind }) {
			t.lose(kind, isClosedByPeer(why))
			t.countUnanswered(kind)
		}
	}
	if t.all == nil {
		return
	}
	t.all.mu.Lock()
	defer t.all.mu.Unlock()
	for _, k := range calls {
		delete(t.all.sent, k)
	}
}

// isClosedByPeer is false if this side has given a connection up, whose requests can then be anywhere on their way.
func isClosedByPeer(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Kind == ErrUnreachable &&
		(e.Cause == nil || errors.Is(e.Cause, syscall.ECONNRESET) || errors.Is(e.Cause, syscall.EPIPE))
}

// checkOutcome keeps a write open if Kafka has stopped waiting for it.
func (t tracking) checkOutcome(kind writeKind, resp kmsg.Response) {
	if kind == adminWrite && hasCode(reflect.ValueOf(resp), errcode.RequestTimedOut) {
		t.lose(kind, true)
		t.countUnanswered(kind)
	}
}

func (t tracking) countUnanswered(kind writeKind) {
	if t.all == nil || kind != adminWrite {
		return
	}
	t.all.mu.Lock()
	defer t.all.mu.Unlock()
	t.all.initLocked()
	t.all.everLost[t.cluster]++
}

// lose keeps a write open for landingTime. If it has arrived or never will, a flush ends it earlier.
func (t tracking) lose(kind writeKind, hasArrived bool) {
	o := t.all
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.initLocked(); o.ctx.Err() != nil {
		return
	}
	w := &openWrite{route: t.route, kind: kind, isOrphan: true}
	o.lost[w] = true
	o.work.Go(func() {
		ctx, cancel := context.WithTimeout(o.ctx, landingTime)
		defer cancel()
		for pause := transitTime; sleep(ctx, pause); pause = flushRetry {
			if hasArrived && w.flush(ctx) {
				sleep(ctx, transitTime)
				break
			}
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.lost, w)
	})
}

// adoptLocked reports whether a connection must stay open for a write, of that kind or a later one, whose response nobody
// else waits for. It is closed after the last response, or after landingTime.
func (c *conn) adoptLocked(least writeKind, isOrphan func(*call) bool) (adopted bool) {
	o := c.writes.all
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, k := range c.calls {
		if k.kind != noWrite && isOrphan(k) {
			o.sent[k].isOrphan = true
		}
		adopted = adopted || k.kind >= least && o.sent[k].isOrphan && o.ctx.Err() == nil
	}
	if !adopted || c.isAdopted {
		return adopted
	}
	c.isAdopted, c.retired = true, true
	o.work.Go(func() {
		select {
		case <-c.ctx.Done():
		case <-o.ctx.Done():
		case <-time.After(landingTime):
		}
		c.fail(&Error{Kind: ErrTimeout, Broker: c.address, Sentence: "no response in time"})
		c.reader.Wait()
	})
	return true
}

// AwaitOrphans waits until no admin request that its caller has given up can take effect at a cluster. It precedes each
// further one, which the earlier one could otherwise undo. o may be nil.
func (o *OpenWrites) AwaitOrphans(ctx context.Context, cluster string) error {
	for o != nil {
		brokers := o.Brokers(WriteFilter{Cluster: cluster})
		if len(brokers) == 0 {
			break
		}
		if !sleep(ctx, writesPoll) {
			return &Error{Kind: ErrTimeout, Broker: brokers[0], Cause: ctx.Err(),
				Sentence: "an earlier request has had no response, and can still take effect"}
		}
	}
	return nil
}

// AssumeLostWrites takes over from a node that may have crashed with a write on its way to any broker.
func (w Writer) AssumeLostWrites(ctx context.Context) error {
	md, err := w.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	for _, b := range md.Brokers {
		w.trackingAt(b.Address()).lose(adminWrite, true)
	}
	return nil
}

func (c *Client) trackingAt(address string) tracking {
	c.mu.Lock()
	defer c.mu.Unlock()
	return tracking{c.writes, route{
		cfg: c.cfg, cluster: c.clusterID, address: address, agent: c.agent, remembered: c.remembered,
	}}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
