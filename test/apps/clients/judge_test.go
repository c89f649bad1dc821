//go:build kafka

package clients

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/site"
)

// committed holds the values that a read_committed consumer gets, by topic and partition.
type committed map[string]*[partitions][]string

// readCommitted reads topics up to their last stable offsets with a new client.
func readCommitted(ctx context.Context, at site.Endpoints, topics ...string) (committed, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	records, err := kclient.Read(ctx, at.Direct(), kclient.Stable, topics)
	log := committed{}
	for _, topic := range topics {
		log[topic] = new([partitions][]string)
	}
	for _, r := range records {
		log[r.Topic][r.Partition] = append(log[r.Topic][r.Partition], string(r.Value))
	}
	return log, err
}

// shareLag counts the records of the feed that a share group has not finished. It fails unless every partition has a start offset.
func shareLag(ctx context.Context, at site.Endpoints, group string) (lag int64, err error) {
	cl, err := kclient.Open(at.Direct())
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return 0, err
	}
	started := 0
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.StartOffset >= 0 && p.Lag >= 0 {
				started, lag = started+1, lag+p.Lag
			}
		}
	}
	if started < partitions {
		return 0, fmt.Errorf("start offsets are missing: %+v", resp.Groups[0])
	}
	return lag, nil
}

func (c committed) count(topic string) map[string]int {
	counts := map[string]int{}
	for _, values := range c[topic] {
		for _, value := range values {
			counts[value]++
		}
	}
	return counts
}

// tally is the difference between what an application was told and what the primary holds.
type tally struct {
	// tail counts writes that the old primary acknowledged and the new one does not have.
	tail int
	// duplicates and failedSends are of records outside transactions.
	duplicates, failedSends int
	// skipped counts records that a consumer never read although it read later ones.
	skipped int
	// unread counts records after the last one that a consumer or Streams has processed.
	unread int
	// faults are never acceptable.
	faults []string
}

// judge compares an application's record with the log. The primary changed at moved, and
// the log need not have writes that ended after readAt.
func (a *app) judge(log committed, moved, readAt time.Time) tally {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.consumes():
		return judgeReads(a.reads, log[feedTopic])
	case a.kind == streams:
		return judgeCounts(log[a.name], log[feedTopic])
	}
	ended := slices.DeleteFunc(slices.Clone(a.writes), func(w *write) bool { return w.ended.After(readAt) })
	return judgeWrites(ended, log.count(a.name), a.kind == transactional, moved)
}

func judgeWrites(writes []*write, counts map[string]int, inTransactions bool, moved time.Time) (t tally) {
	for _, w := range writes {
		present, copies := 0, 0
		for _, value := range w.values {
			present, copies = present+min(counts[value], 1), copies+counts[value]
		}
		fault := func(text string) { t.faults = append(t.faults, fmt.Sprint(w.values, " ", text)) }
		switch {
		case w.outcome == dropped && present > 0:
			fault("is committed, but the application aborted and repeated it")
		case inTransactions && present > 0 && (present != partitions || copies != partitions):
			fault(fmt.Sprintf("is committed with %d records in %d partitions", copies, present))
		case w.outcome == stored && present == 0 && w.ended.After(moved):
			fault("was acknowledged by the new primary, but is missing")
		case w.outcome == stored && present == 0:
			t.tail++
		case w.outcome == failed:
			t.failedSends++
		}
		t.duplicates += copies - present
	}
	return t
}

// judgeReads starts at the first record that the consumer read, since most start at the log end.
func judgeReads(reads map[string]time.Time, feed *[partitions][]string) (t tally) {
	for _, values := range feed {
		started, missed := false, 0
		for _, value := range values {
			if _, read := reads[value]; read {
				started, t.skipped, missed = true, t.skipped+missed, 0
			} else if started {
				missed++
			}
		}
		t.unread += missed
	}
	return t
}

// judgeCounts requires each key's counts to rise to the number of its records. A key is a partition of the feed.
func judgeCounts(output, feed *[partitions][]string) (t tally) {
	var last [partitions]int
	for _, values := range output {
		for _, value := range values {
			key, count := parseValue(value)
			if count <= last[key] || count > len(feed[key]) {
				t.faults = append(t.faults, fmt.Sprintf("key %d has %d records, and the count %d follows %d", key, len(feed[key]), count, last[key]))
			}
			last[key] = count
		}
	}
	for key, count := range last {
		t.unread += max(len(feed[key])-count, 0)
	}
	return t
}
