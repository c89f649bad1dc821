package e2e

import (
	"strings"
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/batch"
)

// The search begins with the last MiB of each log, which here does not reach the partly mirrored transaction.
func TestConsistentPointFarBelowTheLogEnd(t *testing.T) {
	t.Parallel()
	source, standby := newTxnSource(t, 3), startStandby(t)
	source.halfMirrored(t)
	for range 20 {
		source.append(t, 0, builtBatch(t, batch.BuilderOptions{}, strings.Repeat("x", 100_000)))
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "tx", 0, 27)
	awaitPlannedCuts(t, standby, 5, 5, 5)
}
