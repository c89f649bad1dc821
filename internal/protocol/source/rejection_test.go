package source

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestADroppedConnectionIsNoRejection(t *testing.T) {
	down, denied := ioError("b", "dial", io.EOF), &Error{Kind: ErrAuth, Code: CodeSASLAuthenticationFailed}
	for err, want := range map[error]bool{
		nil: false, down: false, denied: true,
		fmt.Errorf("probe: %w", errors.Join(down, denied)):            true,
		&Error{Kind: ErrAuth, Cause: down}:                            false,
		tlsError(t.Context(), "b", "b", io.EOF):                       false,
		tlsError(t.Context(), "b", "b", x509.UnknownAuthorityError{}): true,
	} {
		if IsRejection(err) != want {
			t.Errorf("%v: want %v", err, want)
		}
	}
}
