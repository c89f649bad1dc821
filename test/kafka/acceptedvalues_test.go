//go:build kafka

package kafka_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/config"
	"tidemark/test/fixture/cluster"
)

// looseLimits keep Kafka's rules between two keys from hiding the low values of one of them.
var looseLimits = []string{"replica.fetch.wait.max.ms=0", "group.min.session.timeout.ms=0", "connection.failed.authentication.delay.ms=0"}

// rejectedValues are the exceptions, which the manual lists.
var rejectedValues = []string{
	"remote.storage.enable=TRUE",
	"group.min.session.timeout.ms=2147483647", // above the maximum, so that no member could join
}

func TestANodeAcceptsTheValuesThatKafkaAccepts(t *testing.T) {
	checks := map[string]func(key, value, described string) error{"broker": checkBrokerValue, "topic": checkTopicValue}
	counts := map[string]int{}
	for line := range strings.SplitSeq(valuesThatKafkaAccepts(t), "\n") {
		fields := strings.Split(line, "\t")
		if len(fields) != 4 {
			continue // Kafka's log
		}
		scope, key, value := fields[0], fields[1], fields[2]
		counts[scope]++
		err := checks[scope](key, value, fields[3])
		if isException := slices.Contains(rejectedValues, key+"="+value); isException != (err != nil) {
			t.Errorf("%s config %s=%s (an exception: %t): %v", scope, key, value, isException, err)
		}
	}
	t.Logf("values that Kafka accepts: %v", counts)
	if counts["broker"] < 500 || counts["topic"] < 200 {
		t.Error("those are too few")
	}
}

func valuesThatKafkaAccepts(t *testing.T) string {
	var args []string
	for _, setting := range looseLimits {
		args = append(args, "set:"+setting)
	}
	for _, key := range config.Reference() {
		scope := "broker:"
		if key.Topic {
			scope = "topic:"
		}
		args = append(args, scope+key.Name)
	}
	out, err := cluster.RunJava(testContext(t, 5*time.Minute), t, "testdata/AcceptedValues.java", args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func checkBrokerValue(key, value, _ string) error {
	var file []config.Setting
	for _, line := range slices.Concat(looseLimits, []string{key + "=" + value}) {
		k, v, _ := strings.Cut(line, "=")
		file = append(file, config.Setting{Key: k, Value: v, Source: config.SourceFile})
	}
	_, _, err := config.Resolve(file)
	return err
}

func checkTopicValue(key, value, described string) error {
	configs := map[string]string{key: value}
	for _, e := range config.Default().DescribeTopic(configs) {
		if e.Name == key && e.Value != described {
			return fmt.Errorf("it is described as %q, and by Kafka as %q", e.Value, described)
		}
	}
	return config.ValidateTopic(configs)
}
