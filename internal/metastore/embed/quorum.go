package embed

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"go.etcd.io/etcd/server/v3/storage"

	"tidemark/internal/metastore/etcd"
	"tidemark/internal/metastore/member"
)

// Quorum is how far the members have got.
type Quorum struct {
	// Leader is the leading member's id, 0 while there is none; Term its term.
	Leader, Term uint64
	// Committed is the last index that a majority holds, as far as anybody who answers knows.
	Committed uint64
	Members   []QuorumMember
}

// QuorumMember is one member of the quorum.
type QuorumMember struct {
	etcd.Member
	// Index is its last index; Answers: it said so now.
	Index   uint64
	Answers bool
}

// Votes counts the members that this node's own member knows, without a request.
func (s *Server) Votes() (v member.Votes) {
	e := s.launched.Load()
	if e == nil {
		return v
	}
	v.Learning = true // a new member is not in its own list at first
	for _, m := range e.Server.Cluster().Members() {
		if m.IsLearner {
			v.Learners++
			continue
		}
		v.Voters++
		v.Learning = v.Learning && m.ID != e.Server.MemberID()
	}
	return v
}

// Quorum asks every member for its state.
func (s *Server) Quorum(ctx context.Context) (Quorum, error) {
	now, all, err := s.members(ctx)
	if err != nil {
		return Quorum{}, err
	}
	s.mu.Lock()
	e, alone := s.etcd, s.place == nil
	s.mu.Unlock()
	q := Quorum{Members: make([]QuorumMember, len(all))}
	type answer struct {
		at int
		p  etcd.Progress
		ok bool
	}
	answers := make(chan answer)
	for i, m := range all {
		q.Members[i].Member = m
		if alone {
			q.Members[i].Peers, q.Members[i].Clients = nil, nil // it listens nowhere
		}
		go func() {
			if e != nil && uint64(e.Server.MemberID()) == m.ID {
				p := etcd.Progress{Leader: uint64(e.Server.Leader()), Term: e.Server.Term(), Index: e.Server.CommittedIndex(), Committed: e.Server.CommittedIndex()}
				answers <- answer{at: i, p: p, ok: true}
				return
			}
			if len(m.Clients) == 0 {
				answers <- answer{at: i}
				return
			}
			p, err := now.Progress(ctx, m.Clients[0])
			answers <- answer{at: i, p: p, ok: err == nil}
		}()
	}
	for range all {
		a := <-answers
		if !a.ok {
			continue
		}
		q.Members[a.at].Index, q.Members[a.at].Answers = a.p.Index, true
		q.Committed = max(q.Committed, a.p.Committed)
		if a.p.Term >= q.Term && a.p.Leader != 0 {
			q.Term, q.Leader = a.p.Term, a.p.Leader
		}
	}
	slices.SortFunc(q.Members, func(a, b QuorumMember) int { return strings.Compare(a.Name, b.Name) })
	return q, nil
}

// Local is what this node's own member knows without a request. It is zero on a node that is not a member.
type Local struct {
	// Voters holds the voters' names by their hexadecimal ids.
	Voters          map[string]string
	HasLeader       bool
	Bytes, MaxBytes int64
}

// Local returns the state of this node's own member.
func (s *Server) Local() Local {
	e := s.launched.Load()
	if e == nil {
		return Local{}
	}
	l := Local{Voters: map[string]string{}, HasLeader: e.Server.Leader() != 0,
		Bytes: e.Server.Backend().Size(), MaxBytes: cmp.Or(e.Server.Cfg.QuotaBackendBytes, storage.DefaultQuotaBytes)}
	for _, m := range e.Server.Cluster().Members() {
		if !m.IsLearner {
			l.Voters[memberID(uint64(m.ID))] = m.Name
		}
	}
	return l
}
