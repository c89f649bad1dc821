package manual

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// step is a command with its expected output, or a configuration file to install on every host.
type step struct {
	line          int
	host, command string
	file          string
	text          []string
}

var prompt = regexp.MustCompile(`^([a-z0-9]+)\$ (.+)$`)

// parseSteps extracts the steps of a page from its code blocks and test comments.
func parseSteps(page string) []*step {
	var steps []*step
	var current *step
	for i, line := range strings.Split(page, "\n") {
		switch m := prompt.FindStringSubmatch(line); {
		case m != nil:
			current = &step{line: i + 1, host: m[1], command: m[2]}
			steps = append(steps, current)
		case strings.HasPrefix(line, "# /etc/tidemark/"):
			current = &step{line: i + 1, file: line[2:]}
			steps = append(steps, current)
		case line == "```" || line == "-->" || current == nil:
			current = nil
		case strings.HasSuffix(current.command, `\`):
			current.command = strings.TrimSuffix(current.command, `\`) + strings.TrimSpace(line)
		default:
			current.text = append(current.text, line)
		}
	}
	return steps
}

// variable matches what differs between runs: an id or a time to restore (the first group), another time, a duration, a size or "...".
var variable = regexp.MustCompile(`\b([0-9a-f]{12,}|[0-9A-Za-z]{22}|\d{4}-[\d-]+T[\d:]+\.\d{3}Z)\b|` + measurement + `|\.\.\.`)

const measurement = `\d{4}-\d\d-\d\d[ T][\d:.]+|[\d.]+ ?(?:ms|s|B|KiB)\b`

// linePattern compiles an expected line. The pattern has one group for each of the ids.
func linePattern(line string) (pattern *regexp.Regexp, ids []string) {
	expr, end := "^", 0
	for _, m := range variable.FindAllStringSubmatchIndex(line, -1) {
		expr += regexp.QuoteMeta(line[end:m[0]])
		end = m[1]
		switch text := line[m[0]:end]; {
		case m[2] >= 0:
			expr += `([\w:.-]+)`
			ids = append(ids, text)
		case text == "...":
			expr += ".*"
		default:
			expr += "(?:" + measurement + ")"
		}
	}
	return regexp.MustCompile(expr + regexp.QuoteMeta(line[end:]) + "$"), ids
}

// matchOutput requires the expected lines to appear in order, and records the actual value of each id.
func matchOutput(expected []string, output string, actualIDs map[string]string) error {
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	rest := strings.Split(output, "\n")
	for _, want := range expected {
		if want == "" || want == "..." {
			continue
		}
		pattern, ids := linePattern(squeeze(want))
		var m []string
		for ; m == nil; rest = rest[1:] {
			if len(rest) == 0 {
				return fmt.Errorf("missing line %q", want)
			}
			m = pattern.FindStringSubmatch(squeeze(rest[0]))
		}
		for i, id := range ids {
			actualIDs[id] = m[i+1]
		}
	}
	return nil
}

func TestMatchOutput(t *testing.T) {
	const output = "plan ffffffffffff\norders   0  100  3 ms\norders   1  100  9 ms\n"
	ids := map[string]string{}
	for expected, valid := range map[string]bool{
		"plan 0123456789ab\n...\norders 1 100 20 ms": true,
		"orders 0 ...":               true,
		"orders 0 101 3 ms":          false,
		"orders 0 100":               false,
		"orders 1 ...\norders 0 ...": false,
	} {
		if err := matchOutput(strings.Split(expected, "\n"), output, ids); (err == nil) != valid {
			t.Errorf("%q: error %v, want valid=%v", expected, err, valid)
		}
	}
	if ids["0123456789ab"] != "ffffffffffff" {
		t.Errorf("recorded ids: %v", ids)
	}
}
