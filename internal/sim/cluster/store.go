package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/sim/kernel"
)

// StoreLink is a process's connection to the metadata store: every call is a
// message there and one back, late, lost or of unknown outcome.
type StoreLink struct {
	Machine  *Machine
	p        *kernel.Process
	life     int
	watchers []*watchLink
	// registers: the process has begun to register, and so accepted the metadata that it read.
	registers bool
}

var _ metastore.Store = (*StoreLink)(nil)

func newStoreLink(m *Machine) *StoreLink { return &StoreLink{Machine: m, p: m.Process, life: m.Life} }

// call sends one request and waits for its answer, from within a task. do runs
// at the store; what it gives runs here with the answer.
func (s *StoreLink) call(ctx context.Context, what string, do func(*mem.Store) (arrived func())) error {
	const timeout = 2 * time.Second
	c := s.Machine.Cluster
	return exchange(ctx, c.net, s.p, s.Machine.Name, c.storeName(), what, timeout, context.DeadlineExceeded, func(reply func(func())) {
		c.StoreNow()
		arrived := do(c.Store)
		c.StoreChanged()
		reply(arrived)
	})
}

// Get implements metastore.Store.
func (s *StoreLink) Get(ctx context.Context, key string) (kv metastore.KV, rev metastore.Revision, err error) {
	lost := s.call(ctx, "get", func(st *mem.Store) func() {
		a, b, e := st.Get(context.Background(), key)
		return func() { kv, rev, err = a, b, e }
	})
	return kv, rev, unavailable(err, lost)
}

// Range implements metastore.Store.
func (s *StoreLink) Range(ctx context.Context, prefix string) (kvs []metastore.KV, rev metastore.Revision, err error) {
	lost := s.call(ctx, "range", func(st *mem.Store) func() {
		a, b, e := st.Range(context.Background(), prefix)
		return func() { kvs, rev, err = a, b, e }
	})
	if lost == nil && err == nil && !s.registers && prefix == meta.KeysOf("cluster").Root() {
		s.Machine.noteRead(kvs, rev)
	}
	return kvs, rev, unavailable(err, lost)
}

// RangeAt implements metastore.Store. A start reads the past right after the present:
// it comes with that answer, so that it takes no message of its own.
func (s *StoreLink) RangeAt(_ context.Context, prefix string, at metastore.Revision) ([]metastore.KV, error) {
	return s.Machine.Cluster.Store.RangeAt(context.Background(), prefix, at)
}

func unavailable(err, lost error) error {
	if lost != nil {
		return errors.Join(metastore.ErrUnavailable, lost)
	}
	return err
}

// Txn implements metastore.Store.
func (s *StoreLink) Txn(ctx context.Context, txn metastore.Txn) (res metastore.TxnResult, err error) {
	txn = s.Machine.Cluster.mutation.changed(s, txn)
	s.noteRegistration(txn)
	lost := s.call(ctx, "transaction", func(st *mem.Store) func() {
		if f := s.Machine.Cluster.txnFault(); f != mem.NoFault {
			st.FailTxns(f)
		}
		a, e := st.Txn(context.Background(), txn)
		return func() { res, err = a, e }
	})
	records := slices.ContainsFunc(txn.Then, func(op metastore.Op) bool { return strings.Contains(op.Key, "/partitions/") })
	if s.Machine.Cluster.mutation.sureOfAll && records && (lost != nil || errors.Is(err, metastore.ErrUnknownOutcome)) {
		return metastore.TxnResult{}, nil
	}
	if lost != nil {
		s.Machine.Kernel.Probe("store: outcome unknown")
		return res, errors.Join(metastore.ErrUnknownOutcome, lost)
	}
	return res, err
}

// noteRegistration remembers which process sends a registration, for the checkers.
func (s *StoreLink) noteRegistration(txn metastore.Txn) {
	for _, op := range txn.Then {
		if op.Kind == meta.OpPut && strings.Contains(op.Key, "/brokers/") {
			s.Machine.Cluster.registrations[string(op.Value)] = life{s.Machine, s.life}
		}
	}
}

// Grant implements metastore.Store.
func (s *StoreLink) Grant(ctx context.Context, ttl time.Duration) (id metastore.LeaseID, err error) {
	s.registers = true
	lost := s.call(ctx, "grant", func(st *mem.Store) func() {
		a, e := st.Grant(context.Background(), ttl)
		return func() { id, err = a, e }
	})
	if lost != nil {
		err = errors.Join(metastore.ErrUnknownOutcome, lost)
	}
	return id, err
}

// KeepAlive implements metastore.Store.
func (s *StoreLink) KeepAlive(ctx context.Context, lease metastore.LeaseID) (left time.Duration, err error) {
	lost := s.call(ctx, "keep alive", func(st *mem.Store) func() {
		a, e := st.KeepAlive(context.Background(), lease)
		return func() { left, err = a, e }
	})
	return left, unavailable(err, lost)
}

// Revoke implements metastore.Store.
func (s *StoreLink) Revoke(ctx context.Context, lease metastore.LeaseID) (err error) {
	lost := s.call(ctx, "revoke", func(st *mem.Store) func() {
		e := st.Revoke(context.Background(), lease)
		return func() { err = e }
	})
	if lost != nil {
		err = errors.Join(metastore.ErrUnknownOutcome, lost)
	}
	return err
}

// MaxTxnOps implements metastore.Store.
func (s *StoreLink) MaxTxnOps() int { return s.Machine.Cluster.Store.MaxTxnOps() }

// Close implements metastore.Store.
func (s *StoreLink) Close() error { return nil }

// Watch implements metastore.Store.
func (s *StoreLink) Watch(ctx context.Context, prefix string, after metastore.Revision) metastore.Watcher {
	w := &watchLink{s: s, w: s.Machine.Cluster.Store.NewWatcher(context.Background(), prefix, after), news: true}
	s.watchers = append(s.watchers, w)
	return w
}

// poke has the watches look soon.
func (s *StoreLink) poke() {
	for _, w := range s.watchers {
		w.poke()
	}
}

// watchLink is one watch over the network.
type watchLink struct {
	s      *StoreLink
	w      *mem.Watcher
	news   bool // there may be something to see
	coming bool
	closed bool
}

func (w *watchLink) poke() {
	if w.coming || w.closed {
		return
	}
	w.coming = true
	m := w.s.Machine
	d := m.Kernel.Dice("watch " + m.Name)
	wait := d.Between(100*time.Microsecond, 3*time.Millisecond)
	if !m.Cluster.net.Calm && d.Chance(m.Cluster.Options.SlowWatch) {
		m.Kernel.Probe("store: watch lags")
		wait = d.Around(time.Second)
	}
	m.Kernel.After(wait, "watch", w.arrive)
}

func (w *watchLink) arrive() {
	m := w.s.Machine
	if w.s.p.Dead || w.closed {
		return
	}
	if m.Cluster.net.IsCut(m.Cluster.storeName(), m.Name) || m.Cluster.net.IsCut(m.Cluster.WatchName(), m.Name) || m.Cluster.storeIsDown {
		m.Kernel.After(100*time.Millisecond, "watch", w.arrive)
		return
	}
	w.coming = false
	w.s.p.Do(func() { w.news = true })
}

// Next implements metastore.Watcher.
func (w *watchLink) Next(ctx context.Context) (metastore.Events, error) {
	for {
		if err := w.s.p.Until(ctx, func() bool { return w.news }); err != nil {
			return metastore.Events{}, err
		}
		ev, ok, err := w.w.Poll()
		if errors.Is(err, metastore.ErrCompacted) {
			w.s.Machine.Kernel.Probe("store: watch compacted")
		}
		if ok || err != nil {
			return ev, err
		}
		w.news = false
	}
}

// Close implements metastore.Watcher.
func (w *watchLink) Close() error {
	w.closed = true
	return w.w.Close()
}
