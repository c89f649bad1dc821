package dirfiles

import (
	"errors"
	"fmt"

	"tidemark/internal/core/types"
)

// ErrOffline says that a write or a sync has failed, so the content of the disk is unknown.
var ErrOffline = errors.New("log is offline after an I/O error")

// CorruptError names a damaged file and the place in it.
type CorruptError struct {
	File   string         // path as opened
	Pos    types.Position // byte of the file where the damage begins; -1 if it's the file as a whole
	Reason string         // what is wrong, in words
	Err    error          // cause, may be nil
}

// Error names file, place and reason.
func (e *CorruptError) Error() string {
	s := fmt.Sprintf("%s: corrupt", e.File)
	if e.Pos >= 0 {
		s = fmt.Sprintf("%s at byte %d", s, e.Pos)
	}
	s += ": " + e.Reason
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap gives the cause.
func (e *CorruptError) Unwrap() error { return e.Err }
