package console

import (
	"context"
	"errors"

	"tidemark/internal/core/meta"
)

// SetCredentials always fails: the CLI's scripts test imports on a real node.
func (*fakeNode) SetCredentials(context.Context, []meta.ScramRecord) error {
	return errors.ErrUnsupported
}
