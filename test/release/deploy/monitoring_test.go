//go:build deploy

package deploy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const rules = root + "/deploy/prometheus/"

func TestAlertRules(t *testing.T) {
	run(t, "promtool", "test", "rules", rules+"alerts_test.yml", "testdata/archive-alerts_test.yml")
	alerts, tests, metrics := read(t, rules+"alerts.yml"), read(t, rules+"alerts_test.yml"), read(t, root+"/docs/metrics.md")
	for _, name := range regexp.MustCompile(`Tidemark\w+`).FindAllString(alerts, -1) {
		if !strings.Contains(tests, `"`+name+`"`) {
			t.Errorf("%s has no test", name)
		}
	}
	for _, name := range regexp.MustCompile(`(kafka|tidemark)_\w+`).FindAllString(alerts, -1) {
		if !strings.Contains(metrics, "`"+name+"`") {
			t.Errorf("there is no metric %s", name)
		}
	}
}

// monitor scrapes three healthy nodes: every query of the dashboard must return data unless its panel lists failures,
// and no alert may be pending.
func monitor(t *testing.T, nodes []*process.Node, readToken string) {
	run(t, nodes[0].Bin, "topic", "create", "local", "--bootstrap", nodes[0].Addr)
	produce(t, nodes[0], "local", "one")
	run(t, "kcat", "-C", "-e", "-b", nodes[0].Addr, "-t", "local")
	dir, address := t.TempDir(), ports.Address(t)
	write(t, dir+"/alerts.yml", read(t, rules+"alerts.yml"))
	write(t, dir+"/config.yml", fmt.Sprintf(`
global: {scrape_interval: 2s, evaluation_interval: 1s}
rule_files: [alerts.yml]
scrape_configs: [{job_name: tidemark, authorization: {credentials: %q}, static_configs: [{targets: [%q, %q, %q]}]}]
`, readToken, nodes[0].HTTP, nodes[1].HTTP, nodes[2].HTTP))
	start(t, &process.Process{Bin: "prometheus", Args: []string{"--config.file", dir + "/config.yml", "--storage.tsdb.path", dir + "/data", "--web.listen-address", address}})
	awaitSeries := func(query string, wanted bool) {
		await.NoError(t, patience, query, func() error {
			response, err := http.PostForm("http://"+address+"/api/v1/query", url.Values{"query": {query}})
			if err != nil {
				return err
			}
			defer response.Body.Close()
			var body struct {
				Error string
				Data  struct{ Result []any }
			}
			if err := json.NewDecoder(response.Body).Decode(&body); err != nil || body.Error != "" || (len(body.Data.Result) > 0) != wanted {
				return fmt.Errorf("%+v, %v", body, err)
			}
			return nil
		})
	}
	awaitSeries("sum(up) == 3", true)
	awaitSeries("etcd_server_leader_changes_seen_total > 0 and etcd_disk_wal_fsync_duration_seconds_count > 0", true)
	produce(t, nodes[0], "local", "two")
	var dashboard struct {
		Panels []struct {
			Targets     []struct{ Expr string }
			FieldConfig struct{ Defaults struct{ NoValue string } }
		}
	}
	must.NoError(t, json.Unmarshal([]byte(read(t, root+"/deploy/grafana/dashboard.json")), &dashboard))
	if len(dashboard.Panels) == 0 {
		t.Fatal("the dashboard has no panels")
	}
	variables := strings.NewReplacer("$job", "tidemark", "$mirror", ".*", "$__rate_interval", "10m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			listsFailures := panel.FieldConfig.Defaults.NoValue == "nothing"
			awaitSeries("("+variables.Replace(target.Expr)+") >= 0", !listsFailures)
			name := regexp.MustCompile(`tidemark_\w+`).FindString(target.Expr)
			if listsFailures && !strings.Contains(read(t, root+"/docs/metrics.md"), "`"+name+"`") {
				t.Errorf("there is no metric %s", name)
			}
		}
	}
	awaitSeries(`ALERTS{alertname!="TidemarkCheckWarns"}`, false) // warnings depend on the machine's free space
}

func TestChartMonitoring(t *testing.T) {
	rendered := parse(t, run(t, "helm", "template", "dr", chart, "-n", "kafka", "-f", root+"/deploy/helm/production.yaml",
		"--set-file", "monitoring.rules="+rules+"alerts.yml"))
	for name, want := range map[string]string{
		"PodMonitor/dr":     `(?s)scheme: https.*"dr-tokens", key: read.token.*serverName: dr.kafka.*tidemark-kafka-dr`,
		"PrometheusRule/dr": `"alert":"TidemarkNodeDown"`,
	} {
		if !regexp.MustCompile(want).MatchString(rendered[name].text) {
			t.Errorf("%s does not match %s:\n%s", name, want, rendered[name].text)
		}
	}
}
