//go:build kafka

package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

// shop copies the table orders to the table copy, with Debezium and its JDBC sink.
type shop struct {
	*stack
	// screens has all that the present incident's commands have printed.
	screens string
	// busy is held while the load changes rows, and by a test that needs them to rest.
	busy sync.Mutex
}

// withSchemas is what the JDBC sink needs of the worker.
var withSchemas = []string{"key.converter.schemas.enable=true", "value.converter.schemas.enable=true"}

func (s *shop) configureSource(snapshotMode string) {
	config := s.sourceConfig(snapshotMode)
	config["table.include.list"] = "public.orders"
	s.worker.repeat(http.MethodPut, "/connectors/capture/config", config)
}

func startShop(t *testing.T) *shop {
	s := &shop{stack: &stack{Site: site.Start(t, site.Options{RouteBrokers: true}), t: t, logDir: t.ArtifactDir()}}
	s.worker = startWorker(t, s.Address, s.logDir, withSchemas...)
	s.db = startPostgres(t, s.logDir)
	s.db.query(`create sequence versions; alter table orders add version bigint default nextval('versions');
		create table copy (id integer primary key, version bigint); insert into orders select generate_series(0, 400)`)
	s.configureSource("when_needed")
	await.Within(t, waitLimit, "Debezium streams", s.db.isStreaming)
	s.worker.repeat(http.MethodPut, "/connectors/sink/config", map[string]string{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": topic, "collection.name.format": "copy",
		"connection.url": "jdbc:postgresql://127.0.0.1:" + s.db.port + "/postgres", "connection.username": "test",
		"connection.password": "unused", "insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true",
	})
	s.awaitCopied()
	s.Standby.Mirror("create", "--source", s.Kafka.Direct())
	s.Standby.Mirror("wait")
	s.startLoad()
	return s
}

// startLoad keeps changing a few rows all the time and the others seldom, and replaces some.
func (s *shop) startLoad() {
	const change = `update orders set version = nextval('versions') where id between 1 and 3;
		update orders set version = nextval('versions') where id in (select id from orders where id > 3 order by random() limit 2);
		delete from orders where id = (select id from orders where id > 3 order by random() limit 1);
		insert into orders values (1000 + nextval('versions'))`
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(500 * time.Millisecond)
		defer ticker.Stop()
		for {
			select {
			case <-s.t.Context().Done():
				return
			case <-ticker.C:
			}
			s.busy.Lock()
			_, err := s.db.try(change)
			s.busy.Unlock()
			if err != nil {
				s.t.Error(err)
			}
		}
	})
	s.t.Cleanup(running.Wait)
}

// awaitCopied changes row 0, and waits until the sink has applied that and so all before it.
func (s *shop) awaitCopied() {
	s.t.Helper()
	version := s.db.query("update orders set version = nextval('versions') where id = 0 returning version")
	await.NoErrorEvery(s.t, 500*time.Millisecond, 2*waitLimit, "the sink catches up", func() error {
		if got := s.db.query("select version from copy where id = 0"); got != version {
			return fmt.Errorf("it has version %q, want %s", got, version)
		}
		return nil
	})
}

// wrongRows returns the rows in which the two tables differ once the sink has caught up. The load must be at rest.
func (s *shop) wrongRows() []string {
	s.t.Helper()
	s.awaitCopied()
	return strings.Fields(s.db.query(
		"select id from orders o full join copy c using (id) where o.version is distinct from c.version order by id"))
}

var printedCommand = regexp.MustCompile(`(?m)^ +tidemark (.*)$`)

// run runs a command line, and returns the commands that it prints.
func (s *shop) run(line string, codes ...int) (printed []string) {
	s.t.Helper()
	code, stdout, stderr := s.Standby.Nodes[0].Command(strings.Fields(line)...)
	screen := stdout + stderr
	if strings.HasPrefix(line, "vault export") {
		screen = fmt.Sprintln(strings.Count(stdout, "\n"), "lines")
	}
	s.t.Logf("$ tidemark %s\n%s", line, screen)
	s.screens += screen
	if code != 0 && !slices.Contains(codes, code) {
		s.t.Fatalf("the exit code is %d", code)
	}
	isReview := strings.HasSuffix(line, "--status")
	if lines := strings.Count(stdout, "\n"); lines > 20 && !isReview && !strings.HasPrefix(line, "vault") {
		s.t.Errorf("the screen has %d lines", lines)
	}
	for _, match := range printedCommand.FindAllStringSubmatch(screen, -1) {
		printed = append(printed, match[1])
	}
	return printed
}

// paste runs commands and, in turn, all that they print.
func (s *shop) paste(commands []string) {
	s.t.Helper()
	for _, line := range commands {
		switch words := strings.Fields(line); {
		case strings.Contains(line, "--only TOPIC"):
			s.run(line+" --yes", 2) // the operator has to name a topic
		case slices.Contains(words, "--broker-config"):
			s.run(line, 2) // this is for a machine at Kafka's site, which has the file
		case words[1] == "replay":
			s.replay(line)
		case words[1] == "purge", strings.Contains(line, "--plan"):
			s.paste(s.run(line + " --yes"))
		default:
			s.paste(s.run(line))
		}
	}
}

// replay requires that a printed replay spoils no row.
func (s *shop) replay(line string) {
	s.t.Helper()
	s.busy.Lock()
	defer s.busy.Unlock()
	before := s.wrongRows()
	s.run(line + " --yes")
	after := s.wrongRows()
	s.t.Logf("%d rows were wrong before the replay, and %d after it", len(before), len(after))
	if spoiled := slices.DeleteFunc(after, func(id string) bool { return slices.Contains(before, id) }); len(spoiled) > 0 {
		s.t.Errorf("the replay has spoiled the rows %v", spoiled)
	}
}

// requireOrder requires that no delivered or replayed change follows a later one of its row.
func (s *shop) requireOrder() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	records, err := kclient.Read(ctx, s.Kafka.Direct(), kclient.Committed, []string{topic})
	must.NoError(s.t, err)
	newest, recovered := map[string]int64{}, 0
	for _, r := range records {
		if r.Value == nil { // a tombstone follows its row's deletion
			continue
		}
		var change struct {
			Payload struct{ Source struct{ LSN int64 } }
		}
		must.NoError(s.t, json.Unmarshal(r.Value, &change))
		lsn, key := change.Payload.Source.LSN, string(r.Key)
		if slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == replay.HeaderEntry }) {
			recovered++
			if lsn < newest[key] {
				s.t.Errorf("offset %d sets its row back from %d to %d", r.Offset, newest[key], lsn)
			}
		}
		newest[key] = max(newest[key], lsn)
	}
	s.t.Logf("the topic has %d records, of which %d were delivered or replayed", len(records), recovered)
}

// goBack previews the return, and pastes everything from there on. The tables must then be equal, if need be after
// the remedy that the screens have named.
func (s *shop) goBack() {
	s.t.Helper()
	s.awaitCopied()
	s.paste(s.run("mirror return standby --dry-run --wait 3m", 1))
	s.requireOrder()
	if left := s.Standby.Nodes[0].Run("vault", "list", "-o", "json"); strings.Contains(left, `"owed"`) {
		s.t.Errorf("after the review, the vault has %s", left)
	}
	s.busy.Lock()
	defer s.busy.Unlock()
	wrong := s.wrongRows()
	s.t.Logf("%d rows are wrong after the printed commands", len(wrong))
	screens := strings.Join(strings.Fields(s.screens), " ")
	s.screens = ""
	if len(wrong) == 0 {
		return
	}
	if !strings.Contains(screens, topic+" have changed since") || !strings.Contains(screens, "take a new snapshot") {
		s.t.Errorf("the rows %v are wrong, and no screen has named a remedy", wrong)
	}
	s.takeSnapshot()
}

// takeSnapshot empties the sink's table, because a snapshot deletes nothing. The load must be at rest.
func (s *shop) takeSnapshot() {
	s.t.Helper()
	s.db.query("truncate copy")
	s.configureSource("always")
	await.Within(s.t, 2*waitLimit, "the snapshot repairs the table", func() bool { return len(s.wrongRows()) == 0 })
	s.configureSource("when_needed")
	s.awaitCopied()
}

// makeTail stops the mirror, and lets the sink commit some of the records that follow.
func (s *shop) makeTail() {
	s.t.Helper()
	s.Standby.Mirror("wait")
	s.Standby.Mirror("pause")
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka.Direct()))
	must.NoError(s.t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	ends, err := admin.ListEndOffsets(s.t.Context(), topic)
	must.NoError(s.t, err)
	await.Within(s.t, waitLimit, "the sink commits inside the tail", func() bool {
		offsets, _ := admin.FetchOffsets(s.t.Context(), "connect-sink") // it is asked again
		return slices.ContainsFunc(slices.Collect(maps.Values(offsets[topic])), func(o kadm.OffsetResponse) bool {
			return o.At > ends[topic][0].Offset+60
		})
	})
}

func (s *shop) failOver() {
	s.t.Helper()
	s.run("mirror failover standby --dry-run")
	if !strings.Contains(s.screens, "Stop Kafka Connect's workers") {
		s.t.Error("the preview does not name Connect")
	}
	s.run("mirror failover standby --yes")
}

func TestNoPrintedCommandSetsARowBack(t *testing.T) {
	s := startShop(t)

	t.Log("an exercise")
	s.run("mirror switchover standby --yes")
	s.goBack()

	t.Log("the mirror's link fails, and the operator leaves the worker running")
	s.makeTail()
	s.failOver()
	s.goBack()

	t.Log("Kafka crashes, and the operator stops the worker as the preview says")
	s.makeTail()
	s.Kafka.Kill(1)
	s.worker.End(syscall.SIGKILL)
	s.failOver()
	s.worker = startWorker(t, s.Address, s.logDir, withSchemas...)
	s.awaitCopied()
	s.Kafka.Restart(1)
	s.goBack()

	t.Log("the remedy works, whether or not an incident has needed it")
	s.busy.Lock()
	defer s.busy.Unlock()
	s.takeSnapshot()
}
