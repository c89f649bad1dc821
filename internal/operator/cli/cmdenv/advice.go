package cmdenv

import (
	"cmp"
	"os"
	"regexp"
	"strings"

	"tidemark/internal/protocol/source"
)

// apiCommand matches a single command that uses the admin API: a whole text, or a part in backticks.
// A chain with && is for another cluster.
var apiCommand = regexp.MustCompile("^" + apiWords + "[^`&]*$|`" + apiWords + "[^`&]*`")

const apiWords = `tidemark (?:mirror|vault|events|archive rebuild|cluster (?:status|upgrade|rebalance|elect))\b`

// Options lets Main find the target of any command that embeds one.
func (t Target) Options() Target { return t }

// Runnable adds the options with which this command reached the admin API to the commands that a
// text advises, so that they run as printed.
func (t Target) Runnable(text string) string {
	flags := ""
	for _, f := range []struct{ flag, value, variable, preset string }{
		{"--api", t.API, "TIDEMARK_API", "http://127.0.0.1:9644"}, {"--token-file", t.TokenFile, "TIDEMARK_TOKEN_FILE", ""}, {"--ca-file", t.CAFile, "TIDEMARK_CA_FILE", ""},
	} {
		if f.value != "" && f.value != cmp.Or(os.Getenv(f.variable), f.preset) {
			flags += " " + f.flag + " " + source.ShellWord(f.value)
		}
	}
	return apiCommand.ReplaceAllStringFunc(text, func(match string) string {
		command, quoted := strings.CutSuffix(match, "`")
		switch {
		case strings.HasSuffix(command, flags):
			return match
		case quoted:
			return command + flags + "`"
		}
		return command + flags
	})
}

// wordOrCommand matches what Wrap keeps on one line: a word, with any text in backticks counted as part of it.
var wordOrCommand = regexp.MustCompile("(?:`[^`]*`|[^ ])*")
