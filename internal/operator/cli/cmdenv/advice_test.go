package cmdenv

import (
	"strings"
	"testing"
)

func TestAdvisedCommandsKeepTheTarget(t *testing.T) {
	t.Setenv("TIDEMARK_API", "")
	t.Setenv("TIDEMARK_TOKEN_FILE", "")
	target := Target{API: "https://west:9644", TokenFile: "/a b"}
	const flags = " --api https://west:9644 --token-file '/a b'"
	for text, want := range map[string]string{
		"tidemark mirror check dr":                               "tidemark mirror check dr" + flags,
		"tidemark mirror check dr" + flags:                       "tidemark mirror check dr" + flags,
		"run `tidemark vault list`, then `tidemark serve`":       "run `tidemark vault list" + flags + "`, then `tidemark serve`",
		"tidemark mirror create b && tidemark mirror failback b": "tidemark mirror create b && tidemark mirror failback b",
		"add nodes with tidemark serve":                          "add nodes with tidemark serve",
	} {
		if got := target.Runnable(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWrapKeepsCommandsWhole(t *testing.T) {
	const command = "(`tidemark mirror restore dr --to-source --finish`),"
	for n := range 30 {
		text := strings.Repeat("word ", n) + command + " and  a stray ` mark"
		got := Wrap("", text)
		if !strings.Contains(got, command) || strings.ReplaceAll(strings.TrimSuffix(got, "\n"), "\n", " ") != text {
			t.Errorf("wrapped as:\n%s", got)
		}
	}
}
