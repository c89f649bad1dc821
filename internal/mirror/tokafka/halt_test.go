package tokafka

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestAQuickResumeGetsANewDriver(t *testing.T) {
	copying := &meta.Return{Phase: meta.ReturnCopying}
	driver, resumed := routine{version: copying, revision: 1, done: make(chan struct{})}, routine{version: copying.Clone(), revision: 3}
	if driver.isOutdated(resumed, driver.hasEnded()) {
		t.Error("another change of the mirror's record interrupts a driver")
	}
	close(driver.done) // it has halted the return at revision 2
	if !driver.isOutdated(resumed, driver.hasEnded()) || driver.isOutdated(driver, true) {
		t.Error("a driver that has ended must be replaced after a change, and only then")
	}
}
