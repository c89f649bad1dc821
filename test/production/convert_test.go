//go:build kafka

package production_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/operator/convert"
	"tidemark/internal/testkit/ports"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/production"
)

// TestConversion loses Kafka for good, and converts the promoted standby while Streams runs. A new standby then
// protects the resulting Kafka.
func TestConversion(t *testing.T) {
	tier.Long(t)
	profile := chosenProfile(t)
	profile.Platform = production.SelfManaged()
	s := production.Start(t, profile)
	awaitProducers(t, s)
	s.CrashWithTail()
	o := operator{t, s}
	o.mustRun(o.awaitAdvice("mirror failover") + " --yes")
	addresses := s.Standby()
	s.StartApplications(addresses)
	s.AwaitOutput(addresses)
	ids, unread := topicIDs(t, s, addresses), unreadByIdleGroups(t, s, addresses)

	var free []string
	for range s.Nodes {
		free = append(free, fmt.Sprint(ports.Free(t)))
	}
	var result convert.Result
	output := s.Run("kafka", "convert", "--kafka-version", string(cluster.Latest), "--ports", strings.Join(free, ","),
		"--accept", "doubled-retries", // the applications have moved here, and the profile's older producers are gone
		"--yes", "-o", "json")
	must.NoError(t, json.Unmarshal([]byte(output), &result))
	s.AdoptConverted(result.Nodes)
	s.AwaitOutput(addresses) // from the Streams process that ran on Tidemark
	t.Logf("Streams counted %d records exactly", s.RequireExact(addresses))
	if got := topicIDs(t, s, addresses); !maps.Equal(got, ids) {
		t.Errorf("Kafka has the topics %v, and Tidemark had %v", got, ids)
	}
	if got := unreadByIdleGroups(t, s, addresses); !slices.Equal(got, unread) {
		t.Errorf("the idle groups have %v records to read, and had %v", got, unread)
	}
	inputOf(t, s, addresses) // has no record twice

	s.KillApplications()
	s.StartStandby()
	s.AwaitCopy()
	s.AwaitCheck()
	s.Run("mirror", "verify", production.Mirror)
}
