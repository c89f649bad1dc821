//go:build kafka && versions

package kafka_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/cluster"
)

// decode runs a command with JSON output.
func (n *node) decode(into any, args ...string) {
	n.t.Helper()
	code, out, errOut := n.tidemark(append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), into); code != 0 || err != nil {
		n.t.Fatalf("%v: exit %d, %v\n%s\n%s", args, code, err, out, errOut)
	}
}

var truncationLine = regexp.MustCompile(`kind=CUT topic=(\S+) partition=(\d+) from=(\d+) to=(\d+)`)

// mustHaveTruncated checks every truncation that the node has logged, as "topic-0 [10, 20)".
func (n *node) mustHaveTruncated(want ...string) {
	n.t.Helper()
	var got []string
	for _, m := range truncationLine.FindAllStringSubmatch(n.LogEnd(1<<24), -1) {
		got = append(got, fmt.Sprintf("%s-%s [%s, %s)", m[1], m[2], m[3], m[4]))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		n.t.Errorf("truncated %q, want %q", got, want)
	}
}

// TestVersionsUpgradeToKRaft follows one cluster from 2.1 to 4.4. If TIDEMARK_OLD_BIN
// is set, that release runs the second standby until after topics get their ids.
func TestVersionsUpgradeToKRaft(t *testing.T) {
	s := startRealSource(t, cluster.Options{Version: cluster.V21})
	s.create("t")
	s.create("empty")
	s.create("old", "message.format.version", "0.10.2")
	s.write("old", "v1", 5)
	n := startStandby(t, s.Bootstrap(), quickRetries...)
	end := int64(0)
	step := func() {
		t.Helper()
		s.connect(s.Bootstrap())
		s.write("t", fmt.Sprint("from ", end), 10)
		end += 10
		s.mustMatch(n, "t", 0, end)
		s.mustMatch(n, "old", 0, 5)
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, end, -1)
		eventually(t, time.Minute, "a commit", func() error { return kadm.NewClient(s.cl).CommitAllOffsets(s.ctx, "app", offsets) })
		n.awaitDescription("the group follows", func(d status.Description) bool { return len(d.Groups) == 1 && int64(d.Groups[0].Standby) == end })
	}
	step()
	second := newNode(t, "standby", append([]string{"--source", s.Bootstrap()}, quickRetries...)...)
	second.Bin = cmp.Or(os.Getenv("TIDEMARK_OLD_BIN"), second.Bin)
	second.start()
	second.awaitPartition("t", "", end)
	s.Upgrade(cluster.V28, map[string]string{"inter.broker.protocol.version": "2.1"})
	step()
	s.Upgrade(cluster.V28, map[string]string{"inter.broker.protocol.version": ""})
	step()
	second.awaitDescription("the id has been seen", func(d status.Description) bool {
		p := d.Partitions[len(d.Partitions)-1]
		return int64(p.End) == end || strings.HasPrefix(p.Reason, "TOPIC_ID_MISMATCH")
	})
	second.stop()
	if _, err := kadm.NewClient(s.cl).CreatePartitions(s.ctx, 1, "t"); err != nil {
		t.Fatal(err)
	}
	s.Upgrade(cluster.V39, nil)
	step()
	s.MigrateToKRaft(step)
	s.Upgrade(cluster.Latest, nil)
	step()
	s.produce(&kgo.Record{Topic: "t", Partition: 1}, &kgo.Record{Topic: "empty"}, &kgo.Record{Topic: "old"})
	second.Bin = n.Bin
	second.start()
	for _, standby := range []*node{n, second} {
		standby.waitCaughtUp(time.Minute, ends(s.ctx, t, s.cl, "t", "empty", "old"))
		s.mustMatch(standby, "old", 0, 6)
		mustVerify(t, standby)
		standby.mustHaveTruncated()
	}
}

func TestVersionsUncleanElection(t *testing.T) {
	for _, v := range []cluster.Version{cluster.V21, cluster.V28} {
		t.Run(string(v), func(t *testing.T) {
			s := startRealSource(t, cluster.Options{Version: v, Brokers: 2, Props: map[string]string{"unclean.leader.election.enable": "true"}})
			createTopic(s.ctx, t, s.cl, "v2", 1, 2)
			createTopic(s.ctx, t, s.cl, "v1", 1, 2, "message.format.version", "0.10.2")
			n := startStandby(t, s.Bootstrap(), quickRetries...)
			write := func(value string, count int, end int64) {
				for _, topic := range []string{"v1", "v2"} {
					s.write(topic, value, count)
					s.mustMatch(n, topic, 0, end)
				}
			}
			write("kept", 10, 10)
			s.Stop(2)
			write("lost", 10, 20)
			s.Stop(1)
			s.Restart(2)
			s.connect(fmt.Sprint("127.0.0.1:", s.Node(2).Port))
			write("", 0, 10)
			write("new", 3, 13)
			n.mustHaveTruncated("v1-0 [10, 20)", "v2-0 [10, 20)")
		})
	}
}

func TestVersionsRecreatedWithoutIDs(t *testing.T) {
	s := startRealSource(t, cluster.Options{Version: cluster.V21})
	n := startStandby(t, s.Bootstrap(), quickRetries...)
	adm := kadm.NewClient(s.cl)
	remove := func(topic string) {
		if _, err := adm.DeleteTopic(s.ctx, topic); err != nil {
			t.Fatal(err)
		}
	}
	counts := map[string]int{"shorter": 5, "longer": 50, "trimmed": 50, "unnoticed": 5}
	for topic := range counts {
		s.create(topic)
		s.write(topic, "old", 20)
		n.awaitPartition(topic, "", 20)
		if topic != "unnoticed" {
			remove(topic)
			n.awaitPartition(topic, "SOURCE_TOPIC_GONE", 20)
		}
	}
	n.stop()
	remove("unnoticed")
	s.connect(s.Bootstrap())
	for topic, count := range counts {
		eventually(t, time.Minute, "recreating "+topic, func() error { _, err := adm.CreateTopic(s.ctx, 1, 1, nil, topic); return err })
		s.write(topic, "new", count)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("trimmed", 0, 20, -1)
	eventually(t, time.Minute, "deleting records", func() error { // the client may have cached that the topic is gone
		deleted, err := adm.DeleteRecords(s.ctx, offsets)
		return errors.Join(err, deleted.Error())
	})
	n.start()
	for topic := range counts {
		if p := n.awaitPartition(topic, "TOPIC_ID_MISMATCH", 20); p.Start != 0 {
			t.Errorf("%+v", p)
		}
	}
	n.mustHaveTruncated()
}

func TestVersionsOldMessageFormats(t *testing.T) {
	for _, v := range []cluster.Version{cluster.V21, cluster.V28} {
		t.Run(string(v), func(t *testing.T) {
			const format = "message.format.version"
			s := startRealSource(t, cluster.Options{Version: v})
			s.create("v0", format, "0.9.0")
			s.create("v1", format, "0.10.2")
			s.create("compacted", format, "0.10.2", "cleanup.policy", "compact")
			topics := []string{"v0", "v1", "compacted"}
			n := startStandby(t, s.Bootstrap(), quickRetries...)
			for _, topic := range topics {
				s.write(topic, "", 1) // shorter than a v2 header
				s.mustMatch(n, topic, 0, 1)
			}
			for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()} {
				s.connect(s.Bootstrap(), kgo.ProducerBatchCompression(codec))
				for _, topic := range topics {
					s.write(topic, strings.Repeat("text", 50), 10)
				}
			}
			n.waitCaughtUp(time.Minute, ends(s.ctx, t, s.cl, topics...))
			if _, err := kadm.NewClient(s.cl).AlterTopicConfigsState(s.ctx, nil, "v0", "v1"); err != nil {
				t.Fatal(err)
			}
			s.Upgrade(v, nil) // applies the format for certain, and makes the standby compare a converted batch
			for _, topic := range topics {
				s.write(topic, "after", 9)
				n.awaitPartition(topic, "", 50)
			}
			// Java's consumer, because franz-go cannot read LZ4 in format v0.
			read := func(bootstrap string) []string {
				out := tool(s.ctx, t, "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", bootstrap, "--topic", "v0",
					"--partition", "0", "--offset", "0", "--max-messages", "50", "--formatter-property", "print.offset=true", "--formatter-property", "print.key=true")
				return regexp.MustCompile(`Offset:.*`).FindAllString(out, -1)
			}
			if got, want := read(n.kafka), read(s.Bootstrap()); len(got) != 50 || !slices.Equal(got, want) {
				t.Errorf("standby has %.30q, source %.30q", got, want)
			}
			s.mustMatch(n, "v1", 0, 50)
			var result status.Verify
			n.decode(&result, "mirror", "verify", "standby")
			for i, want := range []batch.Range{{To: 50}, {To: 41}, {To: 41}} {
				if p := result.Partitions[i]; p.VerifiedTo != 50 || !slices.Equal(p.RecordEqual, []batch.Range{want}) {
					t.Errorf("%+v, want record-equal %v", p, want)
				}
			}
			n.mustHaveTruncated()
		})
	}
}

func TestVersionsTieredStorage(t *testing.T) {
	s := startRealSource(t, cluster.Options{Version: cluster.V39, Props: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "500", "rsm.config.dir": t.TempDir(),
		"remote.log.storage.manager.class.name":                    "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.metadata.manager.listener.name":                "INTERNAL",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	}})
	s.create("t", "remote.storage.enable", "true", "segment.bytes", "15000", "local.retention.bytes", "1")
	for range 6 { // one segment each
		s.write("t", strings.Repeat("x", 10_000), 1)
	}
	eventually(t, time.Minute, "only the last segment is local", func() error {
		listed, err := kadm.NewClient(s.cl).ListLocalLogStartOffsets(s.ctx, "t")
		if o, _ := listed.Lookup("t", 0); err == nil && o.Offset != 5 {
			err = fmt.Errorf("%+v", o)
		}
		return err
	})
	whole, local := startStandby(t, s.Bootstrap()), startStandby(t, s.Bootstrap(), "--start-from", "earliest-local")
	s.mustMatch(whole, "t", 0, 6)
	if p := local.awaitPartition("t", "", 6); p.Start != 5 || p.ChosenStart != 5 || p.SrcStart != 0 {
		t.Errorf("%+v", p)
	}
	s.write("t", "live", 1)
	s.mustMatch(whole, "t", 0, 7)
	s.mustMatch(local, "t", 5, 7)
	mustVerify(t, whole)
}

// TestVersionsUpgradeDuringAStay returns to a Kafka that has got its topic ids after the failover.
func TestVersionsUpgradeDuringAStay(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{
		Version: cluster.V28, Props: map[string]string{"inter.broker.protocol.version": "2.7"},
	})
	r := newRoundTrip(t, kafka.Bootstrap(), 1)
	topics := []string{"orders", "tail", "empty"}
	for _, topic := range topics {
		createTopic(r.ctx, t, client(t, r.kafka), topic, 2, 1)
	}
	r.write(r.kafka, "orders", 0, 10, "mirrored")
	r.write(r.kafka, "tail", 1, 10, "mirrored")
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, topics...)
	r.mirror("failover", "--yes")
	r.write(r.kafka, "tail", 1, 3, "unmirrored")
	r.write(r.here, "orders", 0, 5, "here")
	r.write(r.here, "empty", 0, 5, "here")
	kafka.Upgrade(cluster.V39, map[string]string{"inter.broker.protocol.version": ""})

	eventually(t, time.Minute, "a plan that keeps the logs", func() error {
		code, out, said := r.nodes[0].tidemark("mirror", "return", "standby", "--dry-run", "--append", "tail", "-o", "json")
		if code != 0 || strings.Contains(out, `"recreated-at-kafka"`) {
			return fmt.Errorf("exit %d:\n%s", code, said)
		}
		return nil
	})
	r.goBack(0, "is the primary", "--append", "tail", "--no-deliver")
	r.write(r.kafka, "orders", 0, 1, "returned")
	r.awaitStandby(r.kafka, topics...)
	r.awaitReadable(topics...)
	got := r.read(r.kafka, topics...)
	r.requireEqual(got, r.read(r.here, topics...))
	for partition, want := range map[string]int{"orders-0": 16, "tail-1": 13, "empty-0": 5} {
		if records := got[partition+" committed"]; len(records) != want {
			t.Errorf("%s has %d records, want %d", partition, len(records), want)
		}
	}
	for _, cut := range truncationLine.FindAllStringSubmatch(r.nodes[0].LogEnd(1<<24), -1) {
		if cut[1] != "empty" && cut[3] == "0" {
			t.Errorf("the mirrored records are copied again: %s", cut[0])
		}
	}
}
