package manual

import (
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/operator/cli"
	"tidemark/test/fixture/must"
)

// captures returns the distinct values of the pattern's first group.
func captures(pattern, text string) []string {
	var found []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func productSource(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, name := range files(t, "internal", ".go") {
		if !strings.HasSuffix(name, "_test.go") && !strings.HasPrefix(name, "internal/sim/") {
			all.WriteString(read(t, name))
		}
	}
	return all.String()
}

func TestReasonCodesMatchTheCode(t *testing.T) {
	source := productSource(t)
	declared := captures(`\w +(?:\w+\.)?Reason += "([A-Z_]+)"`, source)
	if !slices.Contains(declared, "SOURCE_GAP") || !slices.Contains(declared, "NOT_FORKED") {
		t.Fatalf("the search for Reason constants is broken: %v", declared)
	}
	documented := captures("(?m)^\\| `([A-Z_]+)` \\| [^|]+ \\| [^|]+ \\|$", read(t, "docs/troubleshooting.md"))
	for _, code := range declared {
		if !slices.Contains(documented, code) {
			t.Errorf("docs/troubleshooting.md needs a row with the cause and remedy of %s", code)
		}
	}
	for _, code := range documented {
		if !strings.Contains(source, `"`+code+`"`) {
			t.Errorf("docs/troubleshooting.md lists %s, which the code does not have", code)
		}
	}
}

func TestStatesAndItemsAreExplained(t *testing.T) {
	source := productSource(t)
	for pattern, page := range map[string]string{
		`\tSituation\w+ += "([a-z-]+)"`:                           "docs/concepts.md",
		`\tRe(?:turn|store)[A-Z]\w+ +ReturnPhase = "([a-z]+ing)"`: "docs/concepts.md",
		`\t\w+ +Area = "([a-z-]+)"`:                               "docs/checklist.md",
	} {
		names := captures(pattern, source)
		if len(names) < 5 {
			t.Errorf("the search for the terms of %s is broken: %v", page, names)
		}
		for _, name := range names {
			if !strings.Contains(read(t, page), "`"+name+"`") {
				t.Errorf("%s does not explain %s", page, name)
			}
		}
	}
}

func TestCitedRulesAreDefined(t *testing.T) {
	source, rules := productSource(t), read(t, "docs/internals/rules.md")
	for _, rule := range captures(`\b(R\d\d?)\b`, source) {
		if !strings.Contains(rules, "**"+rule+". ") {
			t.Errorf("docs/internals/rules.md does not define %s", rule)
		}
	}
}

func TestEveryRouteHasASummary(t *testing.T) {
	var api struct {
		Paths map[string]map[string]struct{ Summary string }
	}
	must.NoError(t, json.Unmarshal([]byte(read(t, "internal/operator/console/openapi.json")), &api))
	for route, methods := range api.Paths {
		for method, operation := range methods {
			if operation.Summary == "" {
				t.Errorf("%s %s has no summary", method, route)
			}
		}
	}
}

func TestProductionPageShowsThePackagedExample(t *testing.T) {
	page := read(t, "docs/production.md")
	for _, name := range []string{"server.properties", "broker.properties", "source.properties", "archive-environment"} {
		if !strings.Contains(page, "# /etc/tidemark/"+name+"\n"+read(t, "deploy/production/"+name)+"```") {
			t.Errorf("docs/production.md differs from deploy/production/%s", name)
		}
	}
}

func TestAlertsUseRealMetrics(t *testing.T) {
	metrics := read(t, "docs/metrics.md")
	for _, name := range captures(`\b((?:tidemark|kafka)_[a-z_]+)`, read(t, "docs/monitoring.md")) {
		if !strings.Contains(metrics, "`"+name+"`") {
			t.Errorf("docs/monitoring.md uses the unknown metric %s", name)
		}
	}
}

// helpTexts caches helpOf, which has to build the whole grammar.
var helpTexts = map[string]string{}

func helpOf(command []string) (string, error) {
	key := strings.Join(command, " ")
	if helpTexts[key] == "" {
		var out strings.Builder
		if cli.Main(append(slices.Clone(command), "--help"), cli.Streams{Out: &out, Err: &out}) != 0 {
			return "", fmt.Errorf("%s", out.String())
		}
		helpTexts[key] = out.String()
	}
	return helpTexts[key], nil
}

// checkCommand checks a command and its flags against the help. Arguments may be placeholders.
func checkCommand(line string) error {
	var words []string
	for _, word := range strings.Fields(line) {
		if word[0] < 'a' || word[0] > 'z' {
			break
		}
		words = append(words, word)
		out, err := helpOf(words)
		if err != nil {
			return err
		}
		if usage, _, _ := strings.Cut(out, "\n"); strings.Contains(usage, "<command>") {
			continue
		}
		const flag = `\s(--[a-z][a-z0-9-]*)`
		for _, name := range captures(flag, line) {
			if !slices.Contains(captures(flag, out), name) {
				return fmt.Errorf("unknown flag %s", name)
			}
		}
		break
	}
	return nil
}

func TestMentionedCommandsExist(t *testing.T) {
	for _, page := range pages(t) {
		if path.Base(path.Dir(page)) == "format" { // these show file contents
			continue
		}
		text := strings.ReplaceAll(read(t, page), "\\\n", "")
		lines := captures("(?m)(?:^|`|bin/)tidemark ([^`|#\n]+)", text)
		lines = append(lines, captures("`((?:mirror|cluster|vault) [a-z][^`|\n]+)`", text)...)
		for _, line := range lines {
			if err := checkCommand(line); err != nil {
				t.Errorf("%s: tidemark %s: %v", page, line, err)
			}
		}
	}
}

func TestAdvisedCommandsExist(t *testing.T) {
	advised := captures("`tidemark ([^`\"\n…]+)`", productSource(t))
	if len(advised) < 50 {
		t.Fatalf("the search for advised commands is broken: %v", advised)
	}
	for _, line := range advised {
		if err := checkCommand(line); err != nil {
			t.Errorf("tidemark %s: %v", line, err)
		}
	}
}

func TestCheckCommand(t *testing.T) {
	for line, valid := range map[string]bool{
		"mirror failover NAME --dry-run": true, "mirror failover NAME --dry": false, "mirror promote NAME": false,
	} {
		if err := checkCommand(line); (err == nil) != valid {
			t.Errorf("%s: error %v, want valid=%v", line, err, valid)
		}
	}
}
