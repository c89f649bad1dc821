package console

import (
	"context"
	"encoding/json"
	"net/http"

	"tidemark/internal/base/garbage"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
)

// MirrorList is what GET /api/v1/mirrors tells.
type MirrorList struct {
	Mirrors []status.Status `json:"mirrors"`
}

func (s *Server) mirrorList(r *http.Request) (any, error) {
	mirrors, err := s.node.Mirrors().List(r.Context())
	if err != nil {
		return nil, err
	}
	if mirrors == nil {
		mirrors = []status.Status{}
	}
	return MirrorList{Mirrors: mirrors}, nil
}

func (s *Server) mirrorCreate(r *http.Request, spec mirrorconfig.Spec) (any, error) {
	if err := s.node.Mirrors().Create(r.Context(), spec); err != nil {
		return nil, err
	}
	return s.node.Mirrors().StatusEverywhere(r.Context(), spec.Name)
}

func (s *Server) mirrorStatus(r *http.Request) (any, error) {
	if r.URL.Query().Get("only") == "startId" {
		if e, ok := s.node.Image().Mirror(r.PathValue("name")); ok {
			return status.Status{Mirror: e.ID, StartID: e.Record.StartID, Partitions: []status.PartitionStatus{}}, nil
		}
	}
	return s.node.Mirrors().StatusEverywhere(r.Context(), r.PathValue("name"))
}

func (s *Server) mirrorDescribe(r *http.Request) (any, error) {
	return s.node.Mirrors().Describe(r.Context(), r.PathValue("name"))
}

func (s *Server) mirrorDelete(r *http.Request) (any, error) {
	if isDryRun(r) {
		words, err := s.node.Mirrors().Would(r.Context(), r.PathValue("name"), "delete", nil)
		if err != nil {
			return nil, err
		}
		return Done{Message: words}, nil
	}
	return struct{}{}, s.node.Mirrors().Delete(r.Context(), r.PathValue("name"))
}

// verb answers a POST that changes a mirror's state with the state afterwards.
func (s *Server) verb(verb string, do func(Mirrors, context.Context, string) error) handler {
	return responding(func(r *http.Request) (any, error) {
		name := r.PathValue("name")
		if isDryRun(r) {
			return s.wouldVerb(r, name, verb)
		}
		if err := do(s.node.Mirrors(), r.Context(), name); err != nil {
			return nil, err
		}
		return s.node.Mirrors().StatusEverywhere(r.Context(), name)
	})
}

// wouldVerb answers with the present state and what the verb would do, in words.
func (s *Server) wouldVerb(r *http.Request, name, verb string) (any, error) {
	words, err := s.node.Mirrors().Would(r.Context(), name, verb, nil)
	if err != nil {
		return nil, err
	}
	st, err := s.node.Mirrors().StatusEverywhere(r.Context(), name)
	if err != nil {
		return nil, err
	}
	st.Message = words
	return st, nil
}

// FailoverRequest is the body of a failover; empty means the whole mirror.
type FailoverRequest struct {
	Topics []string `json:"topics,omitempty"`
	// Consistent, Plan and NoConsistent are those of status.FailoverOrder.
	Consistent   bool   `json:"consistent,omitempty"`
	Plan         string `json:"plan,omitempty"`
	NoConsistent bool   `json:"noConsistent,omitempty"`
	// GroupsAhead is needed if groups would have to reread more than a minute.
	GroupsAhead status.GroupsAhead `json:"groupsAhead,omitempty"`
	// StartID names the mirror's start that is ended, as its status tells it; empty:
	// the present one. With it, what is sent twice is one order.
	StartID string `json:"startId,omitempty"`
	// Abridged asks for the result of status.Status.Abridge. It is a query parameter.
	Abridged bool `json:"-"`
	// Usable, if set, is called when applications can work before the failover is complete.
	Usable func() `json:"-"`
}

func (s *Server) mirrorFailover(w http.ResponseWriter, r *http.Request) error {
	defer garbage.Tolerate()()
	var req FailoverRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	returns := s.node.Mirrors().Returns()
	if err := returns.CheckFollower(r.Context(), r.PathValue("name"), req.Topics); err != nil {
		return err
	}
	// The operator's decision stands once it has been sent: it doesn't end with the connection.
	st, err := s.node.Mirrors().FailoverOf(context.WithoutCancel(r.Context()), r.PathValue("name"), status.FailoverOrder{
		Topics: req.Topics, StartID: req.StartID, Consistent: req.Consistent, Plan: req.Plan, Usable: usableNotice(w, r),
		NoConsistent: req.NoConsistent, GroupsAhead: req.GroupsAhead,
	})
	if err != nil {
		return err
	}
	st.Findings = append(briefing.Promotion(st, false), returns.FollowerStep(st.Mirror)...)
	if r.URL.Query().Get("partitions") == "abridged" {
		st.Abridge()
	}
	return answer(w, st)
}

// mirrorVerify streams progress as JSON lines; the last line has done=true.
func (s *Server) mirrorVerify(w http.ResponseWriter, r *http.Request) error {
	enc := json.NewEncoder(w)
	flusher, _ := w.(http.Flusher)
	begun := false
	send := func(v status.Verify) {
		if !begun {
			w.Header().Set("Content-Type", "application/jsonlines")
			begun = true
		}
		_ = enc.Encode(v) // a client that went away ends the context
		if flusher != nil {
			flusher.Flush()
		}
	}
	v, err := s.node.Mirrors().Verify(r.Context(), r.PathValue("name"), send)
	if err != nil && !begun {
		return err
	}
	v.Done = true
	if err != nil {
		v.Error, v.Equal = err.Error(), false
	}
	if check, err := s.node.Mirrors().Check(r.Context(), r.PathValue("name")); err == nil {
		v.Verdict = &check.Verdict
	}
	send(v)
	return nil
}
