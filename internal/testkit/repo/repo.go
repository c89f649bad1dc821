// Package repo finds the repository's files from a test in any of its packages.
package repo

import (
	"os"
	"path/filepath"
)

// Path returns the absolute path of a file, given relative to the repository's root.
func Path(elem ...string) string {
	dir, err := os.Getwd()
	if err != nil {
		panic("repo: no working directory: " + err.Error())
	}
	for at := dir; ; at = filepath.Dir(at) {
		if _, err := os.Stat(filepath.Join(at, "go.mod")); err == nil {
			return filepath.Join(at, filepath.Join(elem...))
		}
		if at == filepath.Dir(at) {
			panic("repo: no go.mod above " + dir)
		}
	}
}
