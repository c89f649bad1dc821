package situation

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestALostKafkaGetsWhatIsLeftOfTheWayBack(t *testing.T) {
	lost := func(brokers ...meta.TruncatedBroker) change {
		return func(f *Facts) {
			failedOver(f)
			f.Nodes = []status.Activity{{SourceError: "connection refused"}}
			f.Truncation = &status.TruncationStatus{KnownBrokers: 2, Brokers: brokers}
		}
	}
	done := meta.TruncatedBroker{Finished: true}
	open := meta.TruncatedBroker{Finished: true, Left: []meta.LeftReplica{{Obstacle: status.ObstacleOpenTransaction}}}
	const (
		wait     = "tidemark mirror return dr --dry-run --wait 15m; "
		truncate = "tidemark kafka truncate dr --log-dirs DIR --api URL; "
		preview  = "tidemark mirror return dr --dry-run --wait 15m; "
		guest    = "tidemark mirror return dr --broker-config /etc/kafka/server.properties --dry-run --wait 15m --api URL; "
		rest     = preview + "tidemark kafka convert --kafka-version 4.4 --dry-run"
	)
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"nothing done":        {[]change{lost()}, guest + wait + truncate + preview + rest},
		"one broker done":     {[]change{lost(done)}, truncate + preview + rest},
		"all done":            {[]change{lost(done, done)}, rest},
		"an open transaction": {[]change{lost(done, open)}, wait + truncate + preview + rest},
		"a switchover":        {[]change{lost(), func(f *Facts) { f.SwitchedOver = true }}, ""},
		"no Kafka":            {[]change{lost(), func(f *Facts) { f.Truncation = nil }}, ""},
	} {
		var commands []string
		for _, way := range describe(c.changes...).WaysBack {
			for _, step := range way.Steps {
				commands = append(commands, step.Command)
			}
		}
		if got := strings.Join(commands, "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestTheTruncationHasTheOptionsThatASecuredAPINeeds(t *testing.T) {
	s := describe(failedOver, func(f *Facts) {
		f.Truncation = &status.TruncationStatus{}
		f.APIUsesTLS, f.APINeedsToken = true, true
	})
	const want = "--api https://HOST:PORT --ca-file FILE --token-file FILE"
	if got := s.WaysBack[1].Steps[1].Command; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAGuestIsRecommendedForLargeTopicsUnlessATruncationHasBegun(t *testing.T) {
	for _, c := range []struct {
		bytes   int64
		brokers []meta.TruncatedBroker
		want    string
	}{
		{1 << 20, nil, "Return without a truncation"}, {1 << 30, nil, "let it follow"},
		{1 << 20, []meta.TruncatedBroker{{Finished: true}}, "truncate it"},
	} {
		ways := describe(failedOver, func(f *Facts) {
			f.Truncation = &status.TruncationStatus{KnownBrokers: 2, Brokers: c.brokers}
			f.Status.Partitions[0].Bytes = c.bytes
		}).WaysBack
		for _, way := range ways {
			if way.Recommended != strings.Contains(way.Summary, c.want) {
				t.Errorf("with %+v, the ways are %+v", c, ways)
			}
		}
	}
}
