package readiness

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func (s *site) await(what string, f func() error) {
	s.t.Helper()
	await.NoErrorEvery(s.t, 100*time.Millisecond, harness.Patience, what, f)
}

func (s *site) check() verdict.Check {
	check, err := s.standby.Mirrors().Check(s.t.Context(), "m")
	must.NoError(s.t, err)
	return check
}

func findings(items []verdict.Note) []verdict.Note {
	return slices.DeleteFunc(items, func(n verdict.Note) bool { return n.Level == verdict.Pass })
}

// awaitNoFinding also waits for a complete copy of what the source has now.
func (s *site) awaitNoFinding() {
	s.t.Helper()
	since := s.standby.Now()
	s.await("the check has no finding", func() error {
		check := s.check()
		if found := findings(check.Items); len(found) > 0 || check.Verdict.State != verdict.Complete ||
			check.Verdict.AsOf <= since {
			return fmt.Errorf("%+v, %+v", found, check.Verdict)
		}
		return nil
	})
}

// awaitFinding waits until the check has a finding with the words in its fix, and the status and the metric agree.
func (s *site) awaitFinding(level verdict.Level, area verdict.Area, fix string) (found verdict.Note) {
	s.t.Helper()
	matches := func(n verdict.Note) bool { return n.Level == level && n.Area == area && strings.Contains(n.Fix, fix) }
	s.await("the finding", func() error {
		items := s.check().Items
		st, err := s.standby.Mirrors().StatusEverywhere(s.t.Context(), "m")
		must.NoError(s.t, err)
		i, metric := slices.IndexFunc(items, matches), s.itemMetric(area)
		if i < 0 || !slices.ContainsFunc(st.Readiness, matches) || metric != level.Severity() {
			return fmt.Errorf("the metric is %d, and the check has %+v", metric, findings(items))
		}
		if level == verdict.Fail && st.Situation.Level == verdict.Pass {
			return fmt.Errorf("the status says %+v", st.Situation)
		}
		found = items[i]
		return nil
	})
	return found
}

// gauges scrapes the standby.
func (s *site) gauges() map[string]float64 {
	families, err := s.standby.Metrics().Gatherer().Gather()
	must.NoError(s.t, err)
	series := map[string]float64{`up{job="tidemark"}`: 1}
	for _, f := range families {
		for _, m := range f.Metric {
			labels := `job="tidemark"`
			for _, l := range m.Label {
				labels += fmt.Sprintf(",%s=%q", l.GetName(), l.GetValue())
			}
			if m.Gauge != nil {
				series[f.GetName()+"{"+labels+"}"] = m.Gauge.GetValue()
			}
		}
	}
	return series
}

func (s *site) itemMetric(area verdict.Area) int {
	return int(s.gauges()[fmt.Sprintf(`tidemark_mirror_check{job="tidemark",item=%q,mirror="m"}`, area)])
}

// requireAlert evaluates the shipped rules on a scrape, and requires that an alert of the selector has started, or none.
func (s *site) requireAlert(selector string, started bool) {
	s.t.Helper()
	if !tier.Has(s.t, "promtool") {
		s.t.Log("promtool is not installed, so the alerts are not tested")
		return
	}
	rules, err := filepath.Abs("../../deploy/prometheus/alerts.yml")
	must.NoError(s.t, err)
	text := fmt.Sprintf("rule_files: [%q]\ntests:\n- interval: 1m\n  input_series:\n", rules)
	for series, value := range s.gauges() {
		if strings.Contains(series, "_timestamp_seconds") && value > 0 {
			value -= float64(time.Now().Unix()) // promtool's clock starts at 0
		}
		text += fmt.Sprintf("  - {series: %q, values: '%f'}\n", series, min(value, 1e18))
	}
	query, want := "ALERTS{"+selector+"}", "[]"
	if started {
		query, want = "group("+query+")", "[{labels: '{}', value: 1}]"
	}
	text += fmt.Sprintf("  promql_expr_test: [{eval_time: 1m, expr: %q, exp_samples: %s}]\n", query, want)
	if out, err := exec.Command("promtool", "test", "rules", authtest.File(s.t, text)).CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
}
