package copytasks

import (
	"errors"
	"testing"
	"testing/synctest"

	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/protocol/source"
)

func TestARetryWaitsForFillersThatAreStillBeingAppended(t *testing.T) {
	failed := source.Bounds{Err: errors.New("timeout")}
	for name, ends := range map[string][]source.Bounds{
		"all arrive":         {{End: 10}, {End: 50}, {End: 100}},
		"the request dies":   {{End: 10}, {End: 50}, {End: 50}, {End: 50}},
		"the disk stalls":    {{End: 10}, {End: 10}, {End: 50}, {End: 50}, {End: 100}},
		"the leader is lost": {{End: 10}, failed, failed, failed},
		"one read fails":     {{End: 10}, failed, {End: 100}},
	} {
		synctest.Test(t, func(t *testing.T) {
			reads := 0
			awaitStill(t.Context(), 100, 4*halts.RetryPause, func() *source.Bounds {
				reads++
				return &ends[min(reads, len(ends))-1]
			})
			if reads != len(ends) {
				t.Errorf("%s: read the log's end %d times, want %d", name, reads, len(ends))
			}
		})
	}
}
