package host

import "tidemark/internal/broker/partition/hosted"

// The broker's types that Node and Options use.
type (
	Partition   = hosted.Partition
	Owned       = hosted.Owned
	ForkRequest = hosted.ForkRequest
	ForkSize    = hosted.ForkSize
	Past        = hosted.Past
)
