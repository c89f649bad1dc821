//go:build kafka

package kafka_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const alertRules = "../../deploy/prometheus/alerts.yml"

// prometheus scrapes a round trip's nodes and evaluates the shipped rules.
type prometheus struct {
	r       *roundTrip
	address string
}

func startPrometheus(r *roundTrip) prometheus {
	dir, p := r.t.TempDir(), prometheus{r, ports.Address(r.t)}
	rules, err := filepath.Abs(alertRules)
	var targets []string
	for _, n := range r.nodes {
		targets = append(targets, fmt.Sprintf("%q", n.http))
	}
	must.NoError(r.t, err, os.WriteFile(dir+"/config.yml",
		fmt.Appendf(nil, "global: {scrape_interval: 2s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
			"scrape_configs: [{job_name: tidemark, static_configs: [{targets: [%s]}]}]\n", rules,
			strings.Join(targets, ", ")), 0o600))
	server := &process.Process{Bin: "prometheus", LogFile: dir + "/log", Args: []string{"--config.file", dir + "/config.yml", "--storage.tsdb.path", dir + "/data",
		"--web.listen-address", p.address, "--query.lookback-delta", "6h"}} // lets a query look five hours ahead
	must.NoError(r.t, server.Start())
	r.t.Cleanup(func() { server.End(syscall.SIGKILL) })
	return p
}

// await waits until a query, evaluated that far in the future, returns exactly these values of a label.
func (p prometheus) await(query string, ahead time.Duration, label string, want ...string) {
	p.r.t.Helper()
	eventually(p.r.t, time.Minute, query, func() error {
		response, err := http.PostForm("http://"+p.address+"/api/v1/query", url.Values{"query": {query}, "time": {time.Now().Add(ahead).Format(time.RFC3339Nano)}})
		if err != nil {
			return err
		}
		defer response.Body.Close()
		var body struct {
			Error string
			Data  struct {
				Result []struct{ Metric map[string]string }
			}
		}
		err = json.NewDecoder(response.Body).Decode(&body)
		var got []string
		for _, series := range body.Data.Result {
			got = append(got, series.Metric[label])
		}
		if got = slices.Compact(slices.Sorted(slices.Values(got))); err != nil || body.Error != "" || !slices.Equal(got, want) {
			return fmt.Errorf("got %v, want %v: %v %s", got, want, err, body.Error)
		}
		return nil
	})
}

// require waits until the rules have been evaluated in a situation, and exactly these alerts are pending or firing.
func (p prometheus) require(situation string, alerts ...string) {
	p.r.t.Helper()
	p.await(fmt.Sprintf(`count by (state) (tidemark_mirror_situation and tidemark_mirror_situation offset 3s) == %d`, len(p.r.nodes)), 0, "state", situation)
	p.await(`ALERTS{alertname!="TidemarkCheckWarns"}`, 0, "alertname", alerts...) // the ACL sync is off
}

// TestAlertsThroughARoundTrip follows the printed advice from a crash of Kafka to the recovery of its tail.
func TestAlertsThroughARoundTrip(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{Authorizer: true, Users: map[string]string{"admin": "admin-pw", "writer": "writer-pw"}})
	r := returnCase{newRoundTrip(t, kafka.AdminBootstrap(), 3), "", kafka.Bootstrap()}
	for _, topic := range []string{"clicks", "ledger", "scratch"} {
		createTopic(r.ctx, t, client(t, r.kafka), topic, 2, 1)
	}
	r.requireSuperUserWarning()
	r.write(r.kafka, "clicks", 0, 100, "shared")
	r.transact(r.kafka, "ledger", 4)
	r.mirror("create", "--source", r.kafka, "-c", "mirror.watch.source.ms=500", "-c", "mirror.acl.sync.ms=-1") // these nodes enforce no ACLs
	r.mirror("wait")
	prom := startPrometheus(r.roundTrip)
	prom.require("healthy")

	// Kafka dies with a tail, and with a transaction that it aborts after its restart.
	r.mirror("pause")
	r.write(r.kafka, "clicks", 0, 8, "tail")
	r.write(r.kafka, "ledger", 1, 5, "tail")
	open := client(t, r.kafka, partitioned(), kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Second))
	must.NoError(r.t, open.BeginTransaction(), open.ProduceSync(r.ctx, &kgo.Record{Topic: "ledger"}).FirstErr())
	kafka.Kill(1)
	open.Close()
	r.mirror("resume")
	prom.await(`ALERTS{alertname="TidemarkNotReady"}`, 0, "alertstate", "pending")
	r.mirror("failover", "--yes")
	r.write(r.here, "clicks", 0, 20, "here")
	r.transact(r.here, "ledger", 4)
	_, err := r.admin(r.here).DeleteTopic(r.ctx, "scratch")
	must.NoError(r.t, err)
	prom.require("failed-over")

	kafka.Restart(1)
	eventually(t, 2*time.Minute, "Kafka's abort marker has been seen", func() error {
		st, err := r.api.Status(r.ctx, "standby")
		for _, p := range st.Partitions {
			if p.Topic == "ledger" && p.Partition == 0 && p.OldSource != nil && p.OldSource.End == p.Promotion.LastMirroredOffset+2 {
				return nil
			}
		}
		return fmt.Errorf("%+v, %v", st.Situation, err)
	})
	prom.require("source-back", "TidemarkRecordsOnlyAtSource")
	r.expect(0, "up to 14 records exist only at Kafka", "mirror", "status", "standby")

	admin := r.properties("writer") // the mirror needs no authentication, and this user takes the other listener
	login, err := os.ReadFile(admin)
	must.NoError(r.t, err, os.WriteFile(admin, fmt.Appendf(login, "tidemark.address.map=%s=%s\n", r.kafka, r.secured),
		0o600))
	r.grant(kadm.NewACLs().Allow("User:eve").Topics("clicks").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	plan, preview := r.followPreviews(kafka, admin)
	for _, want := range []string{"clicks append", "ledger append", "acl kafka ALLOW User:eve READ",
		"topics, which were deleted here: scratch"} {
		if !strings.Contains(strings.Join(strings.Fields(preview), " "), want) || strings.Contains(preview, "ALLOW User:writer") {
			t.Errorf("the preview lacks %q, or lists the return's own ACLs", want)
		}
	}
	elsewhere := "--api=http://" + ports.Address(t) + ",http://" + r.nodes[1].http
	r.expect(0, "the copy has caught up", "mirror", "return", "standby", "--plan", plan, "--admin-config", admin, "--copy-only", "--yes", elsewhere)
	prom.require("returning")
	rules, err := os.ReadFile(alertRules)
	must.NoError(r.t, err)
	takesLong := regexp.MustCompile(`TidemarkReturnTakesLong\n +expr: (.*)`).FindStringSubmatch(string(rules))[1]
	prom.await(takesLong, 3*time.Hour, "mirror")
	prom.await(takesLong, 5*time.Hour, "mirror", "standby")
	const fired = `max_over_time(ALERTS{alertstate="firing"}[1h])`
	prom.await(fired, 0, "alertname", "TidemarkRecordsOnlyAtSource")

	r.write(r.kafka, "clicks", 1, 1, "stray")
	prom.require("halted", "TidemarkHalted")
	r.goBack(0, "", "--abort")
	prom.require("split-brain", "TidemarkRecordsOnlyAtSource", "TidemarkSplitBrain")
	plan, _ = r.followPreviews(kafka, admin)
	r.expect(0, "", "mirror", "return", "standby", "--plan", plan, "--admin-config", admin, "--yes")
	r.mirror("wait")
	prom.require("standby-again")
	prom.await(takesLong, 5*time.Hour, "mirror")
	prom.await(fired, 0, "alertname", "TidemarkHalted", "TidemarkRecordsOnlyAtSource", "TidemarkSplitBrain")

	r.expect(0, "No unmirrored record is left", "mirror", "return", "standby", "--status")
	all := r.read(r.kafka, "clicks", "ledger")
	for key, want := range map[string]int{"clicks-0 committed": 8, "ledger-1 committed": 5} {
		if got := strings.Count(strings.Join(all[key], "\n"), `="tail"`); got != want {
			t.Errorf("%s has %d records of the tail, want %d", key, got, want)
		}
	}
}

// requireSuperUserWarning checks a standby that enforces ACLs and lacks Kafka's super users.
func (r returnCase) requireSuperUserWarning() {
	n := startStandby(r.t, r.kafka, "--set", "authorizer=acl", "--set", "allow.everyone.if.no.acl.found=true")
	defer n.kill()
	eventually(r.t, time.Minute, "the warning", func() error {
		if _, out, said := n.tidemark("mirror", "check", "standby"); !strings.Contains(out, "the source has super users") {
			return errors.New(out + said)
		}
		return nil
	})
}

// followPreviews runs the kafka-acls.sh commands of each preview until one offers a plan.
func (r returnCase) followPreviews(kafka *cluster.Cluster, admin string) (plan, preview string) {
	for range 4 {
		_, out, said := r.nodes[0].tidemark("mirror", "return", "standby", "--admin-config", admin, "--dry-run", "-o", "wide")
		r.t.Logf("\n%s%s", out, said)
		for _, m := range regexp.MustCompile(`kafka-acls\.sh \S+ \S+ --command-config admin\.properties ([^#\n]*)`).FindAllStringSubmatch(said, -1) {
			out, err := kafka.Tool(r.ctx, "org.apache.kafka.tools.AclCommand", append([]string{"--bootstrap-server", r.kafka}, strings.Fields(m[1])...)...)
			if err != nil {
				r.t.Fatalf("%s: %v\n%s", m[0], err, out)
			}
		}
		if all := regexp.MustCompile(`--plan (\w+)`).FindAllStringSubmatch(said, -1); all != nil {
			return all[len(all)-1][1], out + said
		}
	}
	r.t.Fatal("the printed commands did not unblock the return")
	return "", ""
}
