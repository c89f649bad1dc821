// Package tier decides which tests a run may skip.
package tier

import (
	"os"
	"os/exec"
	"testing"
)

// IsLong reports whether the run includes the long tests, as make test-long and LONG=1 do.
func IsLong() bool { return os.Getenv("TIDEMARK_LONG") != "" }

// isStrict is false only for a plain go test, make test-quick, and make test outside CI, which need nothing but Go.
func isStrict() bool { return os.Getenv("TIDEMARK_STRICT") != "" }

// Long skips the test unless the run includes the long tests.
func Long(t testing.TB) {
	t.Helper()
	if !IsLong() {
		t.Skip("a long test: add LONG=1 to the make command")
	}
}

// Slow skips the test under -short, as in make test. A plain go test and make test-slow run it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("a slow test: make test-slow runs it")
	}
}

// Has reports whether a program is installed. In a strict run, a missing one fails the test.
func Has(t testing.TB, program string) bool {
	t.Helper()
	_, err := exec.LookPath(program)
	if err != nil && isStrict() {
		t.Fatalf("%v; make test-tools LONG=1 installs it", err)
	}
	return err == nil
}

// Needs ends the test unless all the programs are installed.
func Needs(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if !Has(t, program) {
			t.Skipf("needs %s", program)
		}
	}
}

// NotPermitted ends a test that lacks a privilege. That is a failure in a strict run by root.
func NotPermitted(t testing.TB, format string, args ...any) {
	t.Helper()
	if isStrict() && os.Geteuid() == 0 {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
