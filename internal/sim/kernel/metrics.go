package kernel

import "tidemark/internal/telemetry"

// SharedMetrics serve all runs: nothing reads them.
var SharedMetrics = telemetry.New()
