package inherit

import (
	"context"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// fakeController has one number for both defaults.
type fakeController struct {
	fakeBrokers
	number int16
	err    error
}

func (f fakeController) ControllerDefaults(context.Context) (int32, int16, error) {
	return int32(f.number), f.number, f.err
}

func TestTheControllersDefaults(t *testing.T) {
	rejected := func(code source.Code) error { return source.Rejection("CreateTopics", code, nil) }
	for name, c := range map[string]struct {
		roles, atBroker string
		number          int16
		err             error
		want            string
	}{
		"only the controller sets them": {"broker", "1", 6, nil, "6 6"},
		"the broker sets one":           {"broker", "2", 6, nil, "2 6"},
		"the broker is a controller":    {"broker,controller", "1", 6, nil, "1 1"},
		"the source is not KRaft":       {"", "1", 6, nil, "1 1"},
		"the response hides them":       {"broker", "1", -1, nil, "1 1"},
		"a denial":                      {"broker", "2", -1, rejected(source.CodeTopicAuthorizationFailed), "2 1"},
		"a policy":                      {"broker", "1", -1, rejected(errcode.PolicyViolation), "1 1"},
		"too few brokers run":           {"broker", "1", -1, rejected(errcode.InvalidReplicationFactor), "4 3"},
		"the controller is down":        {"broker", "1", 0, context.DeadlineExceeded, "4 3"},
	} {
		brokers := fakeBrokers{{"process.roles": c.roles, numPartitions: c.atBroker, replicationFactor: "1"}}
		before := Values{numPartitions: "4", replicationFactor: "3"}
		r, err := ReadAll(t.Context(), fakeController{brokers, c.number, c.err}, []types.BrokerID{0}, false, before)
		if got := r.Values[numPartitions] + " " + r.Values[replicationFactor]; err != nil || got != c.want {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, c.want)
		}
	}
}
