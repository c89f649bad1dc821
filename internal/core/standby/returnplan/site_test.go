package returnplan_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/returnplan/guestplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

var topicID, rebuiltID = types.TopicID{1}, types.TopicID{0xee}

// site has the facts of one topic "t", which was failed over a minute ago. Kafka allows everything.
type site struct {
	Facts
	target  Target
	request returnapi.ReturnRequest
}

// newSite has a partition for each survey.
func newSite(surveys ...writeback.Survey) *site {
	s := &site{Facts: Facts{
		Now: 100 * day, Nodes: 1, Mirror: Mirror{Name: "standby", SourceClusterID: "kafka"},
		Kafka: Kafka{
			ClusterID: "kafka", Brokers: 3, TakesMarkers: true, User: User{Principal: "User:admin"},
			Topics: map[string]*KafkaTopic{"t": {ID: topicID, Partitions: len(surveys)}},
		},
		Topics: []Topic{{Name: "t", ID: topicID, Promotions: 1, WasMirrored: true, DeleteRetentionMs: day}},
	}}
	s.target.Configs.Inherited = map[string]string{writeback.CleanupPolicy: "delete", writeback.MinISR: "2"}
	for _, survey := range surveys {
		if survey.Forecast == nil {
			survey.Forecast = &writeback.Forecast{}
		}
		s.target.Surveys = append(s.target.Surveys, survey)
		s.Topics[0].Partitions = append(s.Topics[0].Partitions, Partition{
			Failover:    &meta.PromotionRecord{At: s.Now - 60_000, LogEnd: survey.Tail},
			WasMirrored: true, Replicas: []types.BrokerID{1}, Leader: 1,
		})
	}
	return s
}

const day = 24 * 3_600_000

// prefix is a partition of which Kafka has the first half.
var prefix = writeback.Survey{End: 100, Tail: 50, KafkaEnd: 50, Mirrored: 50}

func (s *site) plan() Result {
	s.Known.Targets.Set(TargetQuestion{Topic: "t"}, s.target)
	s.Known.Targets.Set(TargetQuestion{Topic: "t", Rebuild: true}, s.target)
	return settle(&s.Facts, s.request)
}

func (s *site) series() []Result {
	s.plan()
	return seriesOf(&s.Facts, s.request)
}

func seriesOf(f *Facts, r returnapi.ReturnRequest) []Result {
	plan := WithDefaults(func(r returnapi.ReturnRequest) (Result, error) { return settle(f, r), nil })
	requested, _ := plan(r)
	series, _ := clientplan.Improve(requested, plan)
	return series
}

// settle plans a request, and gives each open question the answer of a Kafka that objects to nothing and has nothing to
// report. That is the zero value.
func settle(f *Facts, r returnapi.ReturnRequest) Result {
	for {
		plan := clientplan.Plan
		if r.Guest {
			plan = guestplan.Plan
		}
		result := plan(f, r)
		switch open := result.Open.(type) {
		case nil:
			return result
		case []TargetQuestion:
			for _, q := range open { // the logs are the same for a rebuild that was not recorded
				target, isKnown := f.Known.Targets.Get(TargetQuestion{Topic: q.Topic})
				if !isKnown {
					panic(fmt.Sprintf("the facts lack %+v", q))
				}
				f.Known.Targets.Set(q, target)
			}
		default:
			questions, known := reflect.ValueOf(open), reflect.ValueOf(&f.Known).Elem()
			for i := range known.NumField() {
				set := known.Field(i).Addr().MethodByName("Set")
				for n := 0; n < questions.Len() && set.Type().In(0) == questions.Type().Elem(); n++ {
					set.Call([]reflect.Value{questions.Index(n), reflect.Zero(set.Type().In(1))})
				}
			}
		}
	}
}

// expectBlocker fails unless there is one blocker that contains want, or none if want is empty.
func expectBlocker(t *testing.T, name string, got []string, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
		t.Errorf("%s: blockers %q, want %q", name, got, want)
	}
}

// finding returns the messages of a result's findings with a code.
func finding(result Result, code string) string {
	return strings.Join(note.Messages(slices.DeleteFunc(slices.Clone(result.Preview.Findings), func(n note.Note) bool {
		return n.Code != code
	})), " ")
}
