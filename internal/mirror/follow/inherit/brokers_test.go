package inherit

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// fakeBrokers has each broker's settings by id. A nil one does not respond.
type fakeBrokers []map[string]string

func (f fakeBrokers) DescribeBroker(_ context.Context, id types.BrokerID) (_, inForce map[string]string, err error) {
	if f[id] == nil {
		return nil, nil, errors.New("no response")
	}
	return nil, maps.Clone(f[id]), nil
}

func (f fakeBrokers) BrokerValues(ctx context.Context, id types.BrokerID, keys []string) (map[string]string, error) {
	_, values, err := f.DescribeBroker(ctx, id)
	maps.DeleteFunc(values, func(key, _ string) bool { return !slices.Contains(keys, key) })
	return values, err
}

func TestTheBrokerThatKeepsMostDecides(t *testing.T) {
	const key, hour, day = "log.retention.ms", "3600000", "86400000"
	short, long := map[string]string{key: hour}, map[string]string{"log.retention.hours": "24"}
	for name, c := range map[string]struct {
		brokers    fakeBrokers
		oneIsDown  bool
		want, note string
	}{
		"the first is short":           {fakeBrokers{short, long}, false, day, "3600000 on 0; 86400000 on 1"},
		"the second has no limit":      {fakeBrokers{long, {key: "-1"}}, false, "-1", "-1 on 1; 86400000 on 0"},
		"both have become short":       {fakeBrokers{short, short}, false, hour, ""},
		"the second does not respond":  {fakeBrokers{short, nil}, false, day, ""},
		"the first does not respond":   {fakeBrokers{nil, short}, false, day, ""},
		"a third is down":              {fakeBrokers{short, short}, true, day, ""},
		"longer while a third is down": {fakeBrokers{{key: "-1"}, {key: "-1"}}, true, "-1", ""},
	} {
		r, _ := ReadAll(t.Context(), c.brokers, []types.BrokerID{1, 0}, c.oneIsDown, Values{key: day})
		topic := source.TopicConfigs{Inherited: map[string]string{"retention.ms": hour}}
		r.Apply(topic)
		if r.Values[key] != c.want || topic.Inherited["retention.ms"] != c.want {
			t.Errorf("%s: the default is %s and a topic has %v, want %s", name, r.Values[key], topic.Inherited, c.want)
		}
		notes := r.Notes()
		if (len(notes) == 0) != (c.note == "") || len(notes) > 0 && !strings.Contains(notes[0].Detail, c.note) {
			t.Errorf("%s: %+v", name, notes)
		}
	}
}

func TestOneCleanupPolicyKeepsMoreThanBoth(t *testing.T) {
	brokers := fakeBrokers{{cleanupPolicy: "compact,delete"}, {cleanupPolicy: "compact"}, {cleanupPolicy: "delete"}}
	r, err := ReadAll(t.Context(), brokers, []types.BrokerID{0, 1, 2}, false, nil)
	if err != nil || r.Values[cleanupPolicy] != "compact" {
		t.Errorf("%v, %v", r.Values, err)
	}
}
