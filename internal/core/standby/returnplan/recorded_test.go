package returnplan_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/core/standby/outcome"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// TestRecordedCases plans each request in testdata on its facts, and compares the plan and its recommendation with the
// text file of the same name. The facts were read from running clusters. They leave out zero values, and so all answers
// that settle gives. TIDEMARK_UPDATE_DOCS=1 rewrites the text files.
func TestRecordedCases(t *testing.T) {
	files, err := filepath.Glob("testdata/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal("no cases: ", err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(file, ".json")
		t.Run(filepath.Base(name), func(t *testing.T) {
			request, facts := readCase(t, file)
			got := describeSeries(facts, request)
			if os.Getenv("TIDEMARK_UPDATE_DOCS") != "" {
				if err := os.WriteFile(name+".txt", []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(name + ".txt")
			if err != nil || got != string(want) {
				t.Errorf("the plan differs from %s.txt (%v):\n%s", name, err, got)
			}
			before, _ := json.Marshal(facts)
			again := describeSeries(facts, request)
			after, _ := json.Marshal(facts)
			if again != got || !bytes.Equal(before, after) {
				t.Error("planning again gives another plan, or changes the facts")
			}
		})
	}
}

func readCase(t *testing.T, file string) (returnapi.ReturnRequest, *Facts) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var c struct {
		Request returnapi.ReturnRequest
		Facts   Facts
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil {
		t.Fatal(err)
	}
	return c.Request, &c.Facts
}

func describeSeries(facts *Facts, request returnapi.ReturnRequest) string {
	series := seriesOf(facts, request)
	var text strings.Builder
	describe(&text, "PLAN", series[0], series[0].Preview)
	if len(series) > 1 {
		describe(&text, "\nRECOMMENDED", series[len(series)-1], *clientplan.Recommend(series))
	}
	return text.String()
}

func describe(w *strings.Builder, title string, result Result, shown returnapi.ReturnPlan) {
	compact := func(v any) string {
		text, _ := json.Marshal(v)
		return strings.ReplaceAll(string(text), `"`, "")
	}
	fmt.Fprintln(w, title, compact(result.Request))
	for i, t := range shown.Topics {
		planned := result.Return.Topics[i]
		fmt.Fprintf(w, "topic %s: mode=%s renumber=%t recopy=%t replay=%s\n", t.Topic, t.Mode, t.Renumber, planned.Recopy, t.Replay)
		if t.Recommended != "" {
			fmt.Fprintf(w, "  recommends %s: %s\n", t.Recommended, t.Why)
		}
		for n, p := range planned.Partitions {
			fmt.Fprintf(w, "  %d %s\n", n, compact(p))
		}
		for _, s := range planned.Settings {
			fmt.Fprintf(w, "  %s: %q, %q, %q\n", s.Key, s.Before, s.During, s.After)
		}
	}
	for _, n := range shown.Findings {
		if n.Routine {
			fmt.Fprintf(w, "%s %s: %s\n", n.Severity, n.Code, strings.Join(n.Subjects, ", "))
		} else {
			fmt.Fprintf(w, "%s %s: %s\n", n.Severity, n.Code, strings.Join(n.Details, " "))
		}
	}
	if shown.Difference != nil {
		for _, c := range shown.Difference.Changes {
			if c.Kind != outcome.KindSetting {
				fmt.Fprintf(w, "change %s %s: %s\n", c.Kind, c.Topic, c.Text)
			}
		}
	}
}
