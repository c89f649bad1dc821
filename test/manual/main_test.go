// Package manual tests the documentation: links resolve, commands and reason codes match the
// code, and the runbooks work on real nodes. CONTRIBUTING.md describes the runbook syntax.
package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/operator/cli"
	"tidemark/internal/testkit/scratch"
	"tidemark/test/fixture/must"
)

const root = "../.."

// TestMain acts as the tidemark binary when it is invoked through a link of that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "tidemark" {
		os.Exit(cli.Main(os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Version: "dev"}))
	}
	scratch.InMemory()
	os.Exit(m.Run())
}

// files lists the files below dir that have the suffix, relative to the repository root.
func files(t *testing.T, dir, suffix string) []string {
	t.Helper()
	var names []string
	err := fs.WalkDir(os.DirFS(root), dir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.HasSuffix(name, suffix) {
			names = append(names, name)
		}
		return err
	})
	if err != nil || len(names) == 0 {
		t.Fatalf("found %d %s files in %s: %v", len(names), suffix, dir, err)
	}
	return names
}

func pages(t *testing.T) []string {
	t.Helper()
	return append(files(t, "docs", ".md"), "README.md", "CONTRIBUTING.md")
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	must.NoError(t, err)
	return string(text)
}
