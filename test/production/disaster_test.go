//go:build kafka

package production_test

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/streams"
	"tidemark/test/production"
)

// TestBothSitesCrash kills a standby together with Kafka, starts it again and fails over consistently.
func TestBothSitesCrash(t *testing.T) {
	s := production.Start(t, chosenProfile(t))
	awaitProducers(t, s)
	s.AwaitSavedHistory()
	bulk := endsOf(t, s, s.Kafka.Bootstrap(), production.Bulk)
	atKafka := processed(t, s, s.Kafka.Bootstrap())
	s.KillAll()

	began := time.Now()
	s.StartNodes()
	ready := time.Since(began)
	code, stdout, stderr := s.Nodes[0].Command("mirror", "failover", production.Mirror, "--yes")
	t.Logf("ready after %s, failed over after %s\n%s%s", ready, time.Since(began), stderr, stdout)
	if code != 0 || !strings.Contains(stdout, "were set to the consistent point: count.") {
		t.Fatalf("the failover exited with %d, or has not set the offsets of Streams", code)
	}
	resumed := processed(t, s, s.Standby())
	if resumed == 0 {
		t.Error("the consistent point has none of the work of Streams")
	}
	s.StartApplications(s.Standby())
	if got := endsOf(t, s, s.Standby(), production.Bulk); got != bulk {
		t.Errorf("the end offsets of %s add up to %d, and to %d at Kafka", production.Bulk, got, bulk)
	}
	requireAge(t, s)
	s.AwaitOutput(s.Standby())
	t.Logf("Streams resumed at record %d (Kafka: %d), and counted %d exactly", resumed, atKafka, s.RequireExact(s.Standby()))
}

// processed counts the input records that Streams has committed.
func processed(t *testing.T, s *production.Site, bootstrap string) (sum int64) {
	offsets, err := kadm.NewClient(s.Client(bootstrap)).FetchOffsets(t.Context(), production.Streams.ID)
	must.NoError(t, err, offsets.Error())
	for _, o := range offsets[production.Streams.Input] {
		sum += max(o.At, 0)
	}
	return sum
}

func endsOf(t *testing.T, s *production.Site, bootstrap, topic string) (sum int64) {
	admin := kadm.NewClient(s.Client(bootstrap))
	var ends kadm.ListedOffsets
	await.NoError(t, process.Timeout, "end offsets of "+topic, func() (err error) {
		ends, err = admin.ListEndOffsets(t.Context(), topic)
		return errors.Join(err, ends.Error())
	})
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

// requireAge checks that the old records and offsets have reached the promoted standby.
func requireAge(t *testing.T, s *production.Site) {
	options := s.ClientOptions(production.App)
	records := streams.CommittedRecords(t.Context(), t, s.Standby(), production.Changelog, options...)
	if len(records) != 3*s.Age.LiveKeys {
		t.Errorf("the changelog has %d records, want %d in each of 3 partitions", len(records), s.Age.LiveKeys)
	}
	for _, r := range records {
		if r.Offset < production.LogStart || r.Offset%production.OffsetsPerKey != 0 {
			t.Fatalf("the changelog has a record at offset %d", r.Offset)
		}
	}
	admin := kadm.NewClient(s.Client(s.Standby()))
	if topics, err := admin.ListTopics(t.Context()); err != nil || topics.Has(production.Deleted) {
		t.Errorf("the failover has brought the deleted topic back: %v", err)
	}
	for i := range s.Age.IdleGroups {
		group, want := production.IdleGroup(i)
		offsets, err := admin.FetchOffsets(t.Context(), group)
		if got, _ := offsets.Lookup(production.Changelog, 0); err != nil || got.At != want {
			t.Fatalf("group %s is at %d, want %d: %v", group, got.At, want, err)
		}
	}
}

func chosenProfile(t *testing.T) production.Profile {
	profile := production.Small()
	switch form := os.Getenv("TIDEMARK_PRODUCTION"); form {
	case "full":
		profile = production.Full()
	case "", "small":
	default:
		t.Fatalf("TIDEMARK_PRODUCTION is %q, want small or full", form)
	}
	return profile
}

func awaitProducers(t *testing.T, s *production.Site) {
	await.NoErrorEvery(t, time.Second, process.Timeout, "the standby has read the transactional ids", func() error {
		report := s.AwaitCheck()
		if !regexp.MustCompile(`PASS +producers`).MatchString(report) {
			return errors.New(report)
		}
		t.Log(report)
		return nil
	})
}
