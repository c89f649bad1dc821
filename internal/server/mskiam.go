package server

import (
	"tidemark/internal/protocol/auth/mskiam"
	"tidemark/internal/protocol/source"
)

// Commands need the mechanism too, and most of them start no node.
func init() { source.NewIAM = mskiam.New }
