package mirror

import (
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/status"
)

// The subpackages' types that the demo names through this package.
type (
	Spec            = mirrorconfig.Spec
	FailbackRequest = status.FailbackRequest
	PreviewRequest  = status.PreviewRequest
)
