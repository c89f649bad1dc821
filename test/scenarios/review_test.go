//go:build kafka

package scenarios

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"tidemark/test/scenarios/judge"
)

// review is the table of a return's result.
type review struct {
	Topics            []reviewRow
	Waive, WriteTopic string
}

type reviewRow struct {
	Topic              string
	Delivered, Waiting int
	Reasons            []string
}

func (r *run) review() review {
	var result struct{ Review review }
	r.must(r.get("/return", &result))
	return result.Review
}

func (v review) hasDelivered() bool {
	return slices.ContainsFunc(v.Topics, func(row reviewRow) bool { return row.Delivered > 0 })
}

// waitingFor returns the topics with records that wait for one of some reasons.
func (v review) waitingFor(reasons ...string) (topics []string) {
	for _, row := range v.Topics {
		if slices.ContainsFunc(row.Reasons, func(reason string) bool { return slices.Contains(reasons, reason) }) {
			topics = append(topics, row.Topic)
		}
	}
	return topics
}

// replays returns the commands that the operator makes of the review's replay. The scenarios' applications write their
// exactly-once output again, and no producer repeats any other transaction. Whatever else waits is not written, so the
// judge misses it. All topics have events, so the order of their keys does not matter.
func (v review) replays(adminFile string) (commands []string) {
	replay := strings.Replace(v.WriteTopic, " --waiting --only TOPIC", "", 1)
	replay = strings.Replace(replay, "admin.properties", adminFile, 1)
	if v.waitingFor("not-delivered", "partly-replayed") != nil {
		commands = append(commands, replay)
	}
	if topics := v.waitingFor("transaction-part"); topics != nil {
		commands = append(commands, replay+" --only "+strings.Join(topics, ","))
	}
	if topics := v.waitingFor("consistent-failover", "lost-at-source"); topics != nil {
		isOutput := regexp.MustCompile(`b\d+(-[a-z]+)?$`).MatchString
		for _, topic := range slices.DeleteFunc(topics, isOutput) {
			commands = append(commands, replay+" --waiting --with-output --only "+topic)
		}
	}
	return commands
}

// outputInTail returns the listener's committed output that only Kafka has.
func (w *twinReturn) outputInTail() []judge.Record {
	topic := w.name(listenerOutput)
	mirrored, runs := w.twin.mirrored[topic]
	if !runs || w.topicIDs(w.source)[topic] != mirrored.kafkaID {
		return nil
	}
	return slices.DeleteFunc(w.readLog(w.source, topic, 0).Records, func(r judge.Record) bool {
		return r.Offset < mirrored.ends[0]
	})
}

// countMissing counts those of the listener's records that Kafka no longer has.
func (w *twinReturn) countMissing(output []judge.Record) (missing int) {
	if len(output) == 0 {
		return 0
	}
	atKafka := w.readLog(w.source, w.name(listenerOutput), 0).Records
	for _, r := range output {
		if !slices.ContainsFunc(atKafka, func(other judge.Record) bool { return bytes.Equal(other.Value, r.Value) }) {
			missing++
		}
	}
	return missing
}

// waive ends the review, after which nothing may wait. It does not wait for the standby, so the purge may keep the
// returned records. Larger standbys can have a node down, which would keep its copies.
func (w *twinReturn) waive() {
	command := w.review().Waive
	if command == "" || len(w.peers) > 0 {
		return
	}
	if result := w.confirm(command); !bytes.Contains(result.stderr, []byte("are kept until")) {
		w.must(result.err())
	}
	for _, row := range w.review().Topics {
		w.must(errorUnless(row.Waiting == 0, "after the waiver, the table has %+v", row))
	}
	w.cover("operator: ended the review")
}
