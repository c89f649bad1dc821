package sourcehealth

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// probeInterval is the pause between two probes of the controller, and two reads of min.insync.replicas.
	probeInterval = 3 * time.Second
	// controllerTimeout is longer than an election among KRaft controllers with Kafka's default timeouts.
	controllerTimeout = 5 * time.Second
	// missingAfter is how many probes in a row must fail. Each goes through another broker, so that one broker that
	// is cut off from the controllers does not count.
	missingAfter = 2
)

// controller is the result of the latest probes.
type controller struct {
	// failures counts the probes since a controller last responded, and failingSince is when the first one began.
	failures     int
	failingSince types.Millis
	// turn selects the broker to ask.
	turn        int
	nextProbeAt types.Millis
}

func (c *controller) isMissing() bool { return c.failures >= missingAfter }

func (w *Watcher) probeController(ctx context.Context) {
	brokers, began := w.responsive(), w.Now()
	w.mu.Lock()
	before := w.controller
	w.mu.Unlock()
	if len(brokers) == 0 || began < before.nextProbeAt {
		return
	}
	asked := brokers[before.turn%len(brokers)]
	err := w.Client.ProbeController(ctx, asked, controllerTimeout)
	stillResponds := slices.Contains(w.responsive(), asked)

	w.mu.Lock()
	defer w.mu.Unlock()
	c := &w.controller
	switch {
	case errors.Is(err, source.ErrNoController) && stillResponds:
		if c.failures == 0 {
			c.failingSince = began
		}
		c.failures++
		c.turn++
	case err == nil:
		c.failures = 0
	case errors.Is(err, source.ErrNoController), source.IsRetriable(err): // the broker has failed, which proves nothing
		c.turn++
	default: // the request is denied or not supported
		c.failures = 0
		c.nextProbeAt = began + deniedPause
	}
}
