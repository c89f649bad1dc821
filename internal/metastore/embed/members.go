package embed

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/metastore/etcd"
	"tidemark/internal/metastore/member"
)

// listTimeout outlasts an election, and leaves a command the time to learn who is down.
const listTimeout = 8 * time.Second

// Members lists the quorum and asks each member for its state. Without a quorum, the error says who responds.
func (s *Server) Members(ctx context.Context) ([]member.Info, error) {
	store, err := s.store.get(ctx)
	if err != nil {
		return nil, err
	}
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	all, err := store.Members(listing)
	if err == nil {
		return describeMembers(ctx, store, all), nil
	}
	var states []string
	for _, m := range describeMembers(ctx, store, s.knownMembers()) {
		states = append(states, m.Name+": "+m.Health())
	}
	if len(states) < 2 {
		return nil, err
	}
	return nil, fmt.Errorf("this node reaches no metadata quorum (%s): %w", strings.Join(states, "; "), err)
}

// AwaitOwnMember waits while this node's member completes no linearizable read, although another does. Unlike the
// renewal of a lease, such a read needs a member that applies its log. A quorum that is slow or lost is not this node's fault.
func (s *Server) AwaitOwnMember(ctx context.Context) {
	for s.Votes().Voters > 1 && !s.Votes().Learning && s.lagsAlone(ctx) {
		if clock.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

func (s *Server) lagsAlone(ctx context.Context) bool {
	const readTimeout = 3 * time.Second
	reading, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	store, err := s.store.get(reading)
	if err != nil {
		return false
	}
	if _, err := store.Members(reading); err == nil {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return slices.ContainsFunc(describeMembers(asking, store, s.knownMembers()), func(m member.Info) bool {
		return m.Healthy && !m.Learner
	})
}

// knownMembers returns the list that this node's own member has applied.
func (s *Server) knownMembers() (all []etcd.Member) {
	e := s.launched.Load()
	if e == nil {
		return nil
	}
	for _, m := range e.Server.Cluster().Members() {
		all = append(all, etcd.Member{ID: uint64(m.ID), Name: m.Name, Clients: m.ClientURLs, Learner: m.IsLearner})
	}
	return all
}

func describeMembers(ctx context.Context, store *etcd.Store, all []etcd.Member) []member.Info {
	out := make([]member.Info, len(all))
	var asking sync.WaitGroup
	for i, m := range all {
		info := &out[i]
		*info = member.Info{ID: memberID(m.ID), Name: m.Name, Learner: m.Learner, Started: m.Name != "", Healthy: len(all) == 1}
		if len(m.Peers) > 0 {
			info.Peer = m.Peers[0]
		}
		if len(m.Clients) > 0 {
			info.Client = m.Clients[0]
		}
		if info.Healthy || info.Client == "" {
			continue
		}
		asking.Go(func() {
			responds := store.Answers(ctx, info.Client)
			info.Stalled = responds && !m.Learner && !store.ServesReads(ctx, info.Client)
			info.Healthy = responds && !info.Stalled
		})
	}
	asking.Wait()
	return out
}
