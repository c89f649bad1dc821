package host

import "tidemark/internal/core/mutation"

// Rules are the rules that the simulator and tests can disable.
type Rules = mutation.MirrorDriver
