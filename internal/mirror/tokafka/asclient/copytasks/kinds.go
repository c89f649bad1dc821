package copytasks

// The tasks of a copy.
const (
	Pad     = "pad"
	Sparse  = "sparse"
	Clean   = "clean"
	Copy    = "copy"
	Verify  = "verify"
	Drain   = "drain"
	Archive = "archive"
	// Final reports the end of a fenced log as its only position, and Translate renumbers positions.
	Final     = "final"
	Translate = "translate"
)
