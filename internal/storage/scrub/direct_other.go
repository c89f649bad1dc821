//go:build !linux

package scrub

import "os"

func openDirect(string) *os.File { return nil }
