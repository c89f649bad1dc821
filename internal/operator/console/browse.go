package console

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/browse"
)

// Session is what a console needs before it can ask for anything else. It is served from
// memory, so it also works without a metadata quorum.
type Session struct {
	ClusterID string         `json:"clusterId"`
	NodeID    types.BrokerID `json:"nodeId"`
	ReadOnly  bool           `json:"readOnly"`
	// Nodes are all that the cluster remembers, whether they are up or not.
	Nodes   []types.BrokerID `json:"nodes"`
	Mirrors []string         `json:"mirrors"`
	// NotReady says why the node does not serve. Its metadata may then be out of date.
	NotReady string `json:"notReady,omitempty"`
}

// Items is a response that is one list.
type Items[T any] struct {
	Items []T `json:"items"`
}

func (s *Server) browseRoutes() []route {
	return []route{
		{"GET", "/api/v1/session", responding(s.session)},
		{"GET", "/api/v1/topics", responding(s.topicList)},
		{"GET", "/api/v1/topics/{topic}", responding(s.topicDetail)},
		{"GET", "/api/v1/offsets", responding(s.offsetList)},
		{"GET", "/api/v1/groups", responding(s.groupList)},
		{"GET", "/api/v1/mirrors/{name}/summary", responding(s.mirrorSummary)},
		{"GET", "/api/v1/mirrors/{name}/trend", responding(s.mirrorTrend)},
		{"GET", "/api/v1/mirrors/{name}/history", s.partitionHistory},
		{"GET", "/api/v1/pprof/{profile}", s.profile},
		{"POST", "/api/v1/vault/{id}/replay", s.vaultReplay},
	}
}

func tokenOf(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

func (s *Server) session(r *http.Request) (any, error) {
	who, _ := r.Context().Value(callerKey{}).(caller)
	out := Session{ClusterID: s.node.ClusterID(), NodeID: s.node.NodeID(), Nodes: []types.BrokerID{}, Mirrors: []string{},
		ReadOnly: who.readOnly}
	if why := s.node.Serving(); why != nil {
		out.NotReady = why.Error()
	}
	image := s.node.Image()
	for n := range image.Nodes() {
		out.Nodes = append(out.Nodes, n.ID)
	}
	for b := range image.Brokers() {
		if _, listed := image.Node(b.ID); !listed {
			out.Nodes = append(out.Nodes, b.ID)
		}
	}
	for m := range image.Mirrors() {
		out.Mirrors = append(out.Mirrors, m.ID)
	}
	return out, nil
}

func (s *Server) topicList(_ *http.Request) (any, error) {
	return Items[browse.Topic]{browse.Topics(s.node.Image())}, nil
}

func (s *Server) topicDetail(r *http.Request) (any, error) {
	return browse.DescribeTopic(r.Context(), s.node, r.PathValue("topic"))
}

func (s *Server) offsetList(r *http.Request) (any, error) {
	return Items[browse.LogOffsets]{browse.Offsets(s.node, r.URL.Query().Get("topic"))}, nil
}

func (s *Server) groupList(r *http.Request) (any, error) {
	groups, err := browse.Groups(r.Context(), s.node)
	return Items[browse.Group]{groups}, err
}

func (s *Server) mirrorSummary(r *http.Request) (any, error) {
	st, err := s.node.Mirrors().StatusEverywhere(r.Context(), r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	st.Findings = briefing.FailoverPlan(st)
	return browse.Summarize(st), nil
}

func (s *Server) mirrorTrend(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if _, ok := s.node.Image().Mirror(name); !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return Items[browse.Sample]{s.trends.Of(name)}, nil
}

func (s *Server) partitionHistory(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	number, err := strconv.ParseInt(q.Get("partition"), 10, 32)
	if err != nil {
		return fmt.Errorf("%w: partition %q: want a number", errInput, q.Get("partition"))
	}
	tp := types.TopicPartition{Topic: q.Get("topic"), Partition: int32(number)}
	leader, err := browse.Leader(s.node.Image(), tp)
	if err != nil {
		return err
	}
	if leader != s.node.NodeID() {
		return s.forward(w, r, leader)
	}
	history, err := s.node.Mirrors().Planner().History(r.Context(), r.PathValue("name"), tp)
	if err != nil {
		return err
	}
	return answer(w, history)
}
