//go:build kafka

package clients

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

var (
	// alarming matches what a move must not print if it has lost nothing.
	alarming = regexp.MustCompile(`(?m)^.*\b(LOSS|SOURCE_MOVED)\b.*$`)
	estimate = regexp.MustCompile(`in about \w+`)
)

// TestBusy moves applications that always have requests in flight.
func TestBusy(t *testing.T) {
	t.Run("BusyRoundTrips", func(t *testing.T) { busyRoundTrips(t, 0, countOf(t, "TIDEMARK_CLIENT_TRIPS")) })
	t.Run("BusyDistant", func(t *testing.T) { busyRoundTrips(t, 80*time.Millisecond, countOf(t, "TIDEMARK_CLIENT_RUNS")) })
	t.Run("BusyCrashRebuilt", func(t *testing.T) { busyCrash(t, false, orders) })
	t.Run("BusyCrashTruncated", func(t *testing.T) { busyCrash(t, true, orders) })
	t.Run("BusyCrashStreamsGroup", func(t *testing.T) { busyCrash(t, false, ordersGroup) })
	t.Run("BusyOrder", busyOrder)
	t.Run("BusyUpgrade", busyUpgrade)
	t.Run("BusyCoordinatorClassic", func(t *testing.T) { busyCoordinatorLoss(t, orders) })
	t.Run("BusyCoordinatorStreamsGroup", func(t *testing.T) { busyCoordinatorLoss(t, ordersGroup) })
}

// startBusyRun has Kafka a round trip away from the standby. The applications are close to both.
func startBusyRun(t *testing.T, distance time.Duration, streamsKind string) (*run, *busy) {
	r := newRun(t, variant{nodes: 3, firstID: 1})
	// A write then waits for its followers about as long as its producer takes for the next one.
	r.standby.Set("replica.fetch.min.bytes=100000", fmt.Sprint("replica.fetch.wait.max.ms=", busyPace.Milliseconds()))
	options := kafkaOptions(nil)
	options.Linked = false
	options.RoundTrip = distance
	delete(options.Props, "listener.security.protocol.map")    // the default includes the distant listener
	options.Props["group.initial.rebalance.delay.ms"] = "3000" // Kafka's default
	s := site.Start(t, site.Options{Kafka: options, Standby: r.standby, RouteBootstrap: true, RouteBrokers: true})
	r.kafka = s.Kafka
	r.note("the clusters are up")
	b := startBusy(t, r.kafka.Endpoints, s.Address, r.logDir, streamsKind, busyPace)
	r.note("the applications work")
	source := r.kafka.Direct()
	if distance > 0 {
		source = r.kafka.DistantBootstrap()
	}
	r.standby.Mirror("create", "--source", source)
	r.awaitCheck()
	return r, b
}

// busyRoundTrips switches over and returns repeatedly, with the same clusters and processes.
func busyRoundTrips(t *testing.T, distance time.Duration, trips int) {
	r, b := startBusyRun(t, distance, orders)
	var switchovers, returns []period
	for trip := 1; trip <= trips && !t.Failed(); trip++ {
		switchovers = append(switchovers, r.moveBusy(b, trip, r.standby.Endpoints, "switchover"))
		// A return this early may have to wait until Kafka has timed out the transactions that the switchover left open.
		returns = append(returns, r.moveBusy(b, trip, r.kafka.Endpoints, "return", "--wait", "2m"))
		r.awaitCheck()
		if err := retry(t.Context(), r.checkVaultIsEmpty); err != nil {
			t.Errorf("round trip %d leaves something to clean up: %v", trip, err)
		}
	}
	log := b.judge(r.kafka.Endpoints)
	t.Logf("%d round trips with %d orders\n%s", len(returns), len(log[feedTopic]),
		pauseTable(b.progressOf(log), switchovers, returns))
}

func (r *run) checkVaultIsEmpty() error {
	_, listed, _ := r.standby.Nodes[0].Command("vault", "list", "-o", "json")
	var entries []struct{ Topic, Cause, State string }
	err := json.Unmarshal([]byte(listed), &entries)
	if err == nil && len(entries) > 0 {
		r.keep("vault", listed)
		return fmt.Errorf("the vault has %d entries, such as %+v", len(entries), entries[0])
	}
	return err
}

// moveBusy runs one command, and returns the period until all applications work at the new primary.
func (r *run) moveBusy(b *busy, trip int, to site.Endpoints, operation string, args ...string) period {
	name := fmt.Sprint(operation, "-", trip)
	began := time.Now()
	output := r.standby.Mirror(operation, append(args, "--yes")...)
	r.t.Logf("%s began at %s and took %.1f s", name, began.Format(time.TimeOnly), time.Since(began).Seconds())
	if operation == "return" {
		var status struct{ StartedAt int64 }
		must.NoError(r.t, json.NewDecoder(strings.NewReader(r.standby.Mirror("return", "--status", "-o", "json"))).Decode(&status))
		r.t.Logf("it ran for %.0f s after its preview, which said %q",
			time.Since(time.UnixMilli(status.StartedAt)).Seconds(), estimate.FindString(output))
	}
	r.keep(name, output)
	for _, line := range alarming.FindAllString(output, -1) {
		r.t.Errorf("%s printed: %s", name, line)
	}
	b.awaitWork(to)
	return period{began, time.Now()}
}
