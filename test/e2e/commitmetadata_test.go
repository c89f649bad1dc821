package e2e

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

const (
	// distances stands for metadata that lists finished offsets, and streamTime is that of Kafka Streams.
	distances  = "done=5"
	streamTime = "AgAAAYzCUfQA"
)

func commitWith(t *testing.T, b *harness.Broker, group, topic string, at int64, metadata string) {
	t.Helper()
	var o kadm.Offsets
	o.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: -1, Metadata: metadata})
	must.NoError(t, b.Admin(t).CommitAllOffsets(harness.Context(t), group, o))
}

func wantMetadata(t *testing.T, b *harness.Broker, group, topic, want string) {
	t.Helper()
	all, err := b.Admin(t).FetchOffsets(harness.Context(t), group)
	must.NoError(t, err)
	if o, found := all.Lookup(topic, 0); !found || o.Metadata != want {
		t.Errorf("group %s has %+v on %s, want the metadata %q", group, o, topic, want)
	}
}

// wantCleared checks the groups that a preview names.
func wantCleared(t *testing.T, op *operator, want string, command ...string) {
	t.Helper()
	var plan struct {
		Findings []struct {
			Code     string
			Subjects []string
		}
	}
	op.json(&plan, append(command, "--dry-run")...)
	var named []string
	for _, finding := range plan.Findings {
		if finding.Code == "metadata-cleared" {
			named = append(named, finding.Subjects...)
		}
	}
	if got := strings.Join(named, " "); got != want {
		t.Errorf("the preview names %q, want %q", got, want)
	}
}

func TestDistancesInACommitDoNotOutliveTheirNumbering(t *testing.T) {
	t.Parallel()
	src, standby := sourceAsKafka(t), startStandby(t, quickHistory()...)
	topics := []string{"appended", "rebuilt", "renumbered", "restored", "unchanged"}
	for _, topic := range topics {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, harness.Values("old", 10)...)
		commitWith(t, src, "on-"+topic, topic, 0, distances)
		commitWith(t, src, "streams", topic, 3, streamTime)
	}
	commitWith(t, src, "ahead", "unchanged", 12, distances)
	commitWith(t, src, "local", "rebuilt", 8, distances)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Groups: "on-.*|streams|ahead"})
	op, here := operate(t, standby), standby.Admin(t)
	for _, topic := range topics {
		harness.Eventually(t, "the groups are here", func() bool {
			return committed(t, here, "on-"+topic, topic, 0) == 0 && committed(t, here, "streams", topic, 0) == 3 &&
				committed(t, here, "ahead", "unchanged", 0) == 10
		})
		awaitEnd(t, standby, topic, 0, 10)
	}

	restore := []string{"mirror", "restore", "m", "--to-source", "--at", moment(t, op), "--replace", "restored",
		"--renumber", "restored"}
	wantCleared(t, op, "on-restored", restore...)
	op.run(append(restore, "--yes")...)
	wantMetadata(t, src, "on-restored", "restored", "")
	op.run("mirror", "restore", "m", "--to-source", "--finish", "--yes")
	awaitEnd(t, standby, "restored", 0, 10)
	harness.Eventually(t, "the restored groups are here", func() bool { return committed(t, here, "streams", "restored", 0) == 3 })

	op.run("mirror", "alter", "m", "-c", "mirror.check.accept=groups", "--yes")
	op.run("mirror", "failover", "m", "--yes")
	wantMetadata(t, standby, "ahead", "unchanged", "")
	src.Produce(t, "appended", 0, "tail")
	src.Produce(t, "rebuilt", 0, "tail")
	for _, topic := range topics {
		standby.Produce(t, topic, 0, "new", "newer")
	}
	back := []string{"mirror", "return", "m", "--append", "appended", "--rebuild", "rebuilt,renumbered", "--renumber", "renumbered"}
	wantCleared(t, op, "local on-appended on-renumbered", back...)
	op.run(append(back, "--yes")...)
	for topic, want := range map[string]string{"appended": "", "rebuilt": distances, "renumbered": "", "unchanged": distances} {
		wantMetadata(t, src, "on-"+topic, topic, want)
	}
	wantMetadata(t, src, "local", "rebuilt", "")
	for _, topic := range topics {
		wantMetadata(t, src, "streams", topic, streamTime)
	}
}
