package embed

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
)

// etcd reads its certificate for each connection, but its trust store only when it starts. So the member is restarted
// within the process when that file changes.

// reloadSpacing separates the members' restarts when all get the new file at once.
const reloadSpacing = 3 * time.Second

// noteTrustStore remembers what an etcd that is about to start will trust.
func (s *Server) noteTrustStore() {
	if s.o.TLS == nil {
		return
	}
	text, _ := os.ReadFile(s.o.TLS.CA) // etcd reports a file that it cannot read
	s.trusted.Store(&text)
}

// changedTrustStore reports whether the file differs from what the member uses, and why it cannot be used.
func (s *Server) changedTrustStore() (changed bool, fault error) {
	trusted := s.trusted.Load()
	if trusted == nil {
		return false, nil
	}
	text, err := os.ReadFile(s.o.TLS.CA)
	if err != nil {
		return true, fmt.Errorf("metadata.ssl.truststore.location: %w", err)
	}
	if bytes.Equal(text, *trusted) {
		return false, nil
	}
	return true, s.o.TLS.TrustsItself()
}

// TrustStoreFault says why the member still uses an earlier trust store than its file has, or returns nil.
func (s *Server) TrustStoreFault() error {
	_, fault := s.changedTrustStore()
	return fault
}

// trustWatch decides when a member restarts for a new trust store.
type trustWatch struct {
	changedAt time.Time
	logged    bool
}

func (w *trustWatch) isDue(s *Server, e *embed.Etcd) bool {
	changed, fault := s.changedTrustStore()
	if fault != nil && !w.logged {
		s.o.Logger.Warn("metadata: cannot use the new trust store; keeping the old one", "err", fault)
	}
	w.logged = fault != nil
	if !changed || fault != nil {
		w.changedAt = time.Time{}
		return false
	}
	if w.changedAt.IsZero() {
		w.changedAt = time.Now()
	}
	rank := slices.IndexFunc(e.Server.Cluster().Members(), func(m *membership.Member) bool { return m.ID == e.Server.MemberID() })
	return time.Since(w.changedAt) >= time.Duration(rank)*reloadSpacing
}

// restartMember does not wait for the quorum, which may need a further change of the file.
func (s *Server) restartMember() (*embed.Etcd, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	closing := s.store.set(nil)
	s.closeEtcd()
	s.etcd = nil
	s.launched.Store(nil)
	if err := s.launch(s.config(s.place)); err != nil {
		return nil, errors.Join(err, closing)
	}
	s.o.Logger.Info("metadata: the member has restarted with the new trust store", "file", s.o.TLS.CA)
	return s.etcd, s.store.set(s.own())
}
