//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// A return must continue each of Kafka's topics, unless what clients can see gives it a reason not to.

// mirroredTopic is a topic at the moment when the standby stopped copying it.
type mirroredTopic struct {
	kafkaID, standbyID [16]byte
	ends               []int64
	hadOpenTransaction bool
}

// topicIDs returns the topics of the scenario's applications.
func (r *run) topicIDs(s *site) map[string][16]byte {
	isUsed := regexp.MustCompile("^" + regexp.QuoteMeta(r.name("")) + `(t\d+|b8\d(-[a-z]+)?)$`).MatchString
	ids := map[string][16]byte{}
	r.await("the topics at "+s.name, func() error {
		listed, err := s.client.Topics(r.ctx)
		clear(ids)
		for _, t := range listed {
			if isUsed(*t.Topic) {
				ids[*t.Topic] = t.TopicID
			}
		}
		return err
	})
	return ids
}

// noteMirrored must be called while the standby has everything.
func (r *run) noteMirrored() { r.noteMirroredAt(r.source) }

// noteMirroredAt takes the ends of the copied logs from one of the two clusters.
func (r *run) noteMirroredAt(s *site) {
	r.twin.mirrored = map[string]mirroredTopic{}
	atStandby := r.topicIDs(r.tidemark)
	for name, id := range r.topicIDs(r.source) {
		topic := mirroredTopic{kafkaID: id, standbyID: atStandby[name]}
		r.await("the ends of "+name, func() error {
			topic.ends = nil
			partitions, err := s.client.Partitions(r.ctx, name)
			for n := range int32(partitions) {
				stable, end, failed := s.client.Ends(r.ctx, name, n)
				topic.ends = append(topic.ends, end)
				topic.hadOpenTransaction = topic.hadOpenTransaction || stable < end
				err = errors.Join(err, failed)
			}
			return err
		})
		r.twin.mirrored[name] = topic
	}
}

// topicAtKafka is a topic before a return.
type topicAtKafka struct {
	id [16]byte
	// reason is why it need not be continued, or "".
	reason twin.Exemption
}

// assessKafka describes the topics that both clusters have. chosen are the operator's flags.
func (r *run) assessKafka(chosen []string) map[string]topicAtKafka {
	topics := map[string]topicAtKafka{}
	atStandby := r.topicIDs(r.tidemark)
	for name, id := range r.topicIDs(r.source) {
		standbyID, isReturned := atStandby[name]
		mirrored := r.twin.mirrored[name]
		switch {
		case !isReturned:
		case asksFor(chosen, "--rebuild", name):
			topics[name] = topicAtKafka{id, twin.OperatorsChoice}
		case id != mirrored.kafkaID || standbyID != mirrored.standbyID:
			topics[name] = topicAtKafka{id, twin.TopicRecreated}
		default:
			topics[name] = topicAtKafka{id, r.whyNotContinued(name, mirrored)}
		}
	}
	return topics
}

func asksFor(flags []string, flag, topic string) bool {
	for pair := range slices.Chunk(flags, 2) {
		if slices.Equal(pair, []string{flag, topic}) {
			return true
		}
	}
	return false
}

func (r *run) whyNotContinued(topic string, mirrored mirroredTopic) twin.Exemption {
	wasCompacted := r.twin.allowed.WasCompacted(topic) || topic == r.name(changelog)
	for n, point := range mirrored.ends {
		kafka, standby := r.readLog(r.source, topic, int32(n)), r.readLog(r.tidemark, topic, int32(n))
		switch {
		case !r.twin.truncated && (kafka.End != point || mirrored.hadOpenTransaction):
			return twin.TailAtKafka
		case kafka.End > point && kafka.StableEnd < kafka.End:
			return twin.HangingInTail
		case kafka.Start > point:
			return twin.DeletedAtKafka
		case wasCompacted && standby.Start > kafka.Start:
			return twin.DeletedInTheStay
		case lacksRecords(kafka, standby, point, wasCompacted), wasCompacted && lacksDeletion(kafka, standby, point):
			return twin.LostAtKafka
		case wasCompacted && r.isTailCleaned(topic, int32(n), point, kafka.End):
			return twin.TailCompacted
		}
	}
	return ""
}

func (r *run) isTailCleaned(topic string, partition int32, point, end int64) (isCleaned bool) {
	r.await("read Kafka's tail", func() (err error) {
		isCleaned, err = r.source.client.IsCleanedFrom(r.ctx, topic, partition, point, end)
		return err
	})
	return isCleaned
}

// lacksRecords reports whether Kafka has lost a record below a point that the standby has. Of a compacted partition,
// only the last value of each key counts.
func lacksRecords(kafka, standby judge.Log, point int64, isCompacted bool) bool {
	needed := map[string]judge.Record{}
	for _, record := range standby.Records {
		switch {
		case record.Offset >= point || record.Offset < kafka.Start:
		case !isCompacted:
			needed[fmt.Sprint(record.Offset)] = record
		case record.Value == nil:
			delete(needed, string(record.Key))
		default:
			needed[string(record.Key)] = record
		}
	}
	values := map[int64]string{}
	for _, record := range kafka.Records {
		values[record.Offset] = string(record.Value)
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(needed)), func(record judge.Record) bool {
		value, has := values[record.Offset]
		return !has || value != string(record.Value)
	})
}

// lacksDeletion reports whether a key had been deleted at a point, and still has a value at Kafka.
func lacksDeletion(kafka, standby judge.Log, point int64) bool {
	liveKeys := func(log judge.Log) map[string]bool {
		keys := map[string]bool{}
		for _, record := range log.Records {
			if record.Offset < point {
				keys[string(record.Key)] = record.Value != nil
			}
		}
		return keys
	}
	atStandby := liveKeys(standby)
	for key, isLive := range liveKeys(kafka) {
		if isLive && !atStandby[key] {
			return true
		}
	}
	return false
}

// checkModes fails for each topic that a finished return should have continued or should not have renumbered, and
// tells the judge which offsets its plan has not promised to keep. chosen are the operator's flags.
func (r *run) checkModes(before map[string]topicAtKafka, chosen []string) {
	var status struct {
		Partitions []struct {
			Topic, Mode string
			Renumber    bool
		}
	}
	r.must(r.mirror(&status, "return", "--status").err())
	var found []twin.Difference
	for _, p := range status.Partitions {
		was, existed := before[p.Topic]
		var id [16]byte
		r.await("the id of "+p.Topic, func() (err error) {
			id, err = r.source.client.TopicID(r.ctx, p.Topic)
			return err
		})
		isContinued := id == was.id && p.Mode != "append"
		if existed && !isContinued && !r.twin.allowed.Exempts(was.reason, was.reason != "") {
			detail := fmt.Sprintf("the mode is %s, and the truncation's obstacle %q", p.Mode, r.twin.left[p.Topic])
			found = append(found, twin.Difference{Kind: twin.NotContinued, Subject: p.Topic, Detail: detail})
		}
		if p.Renumber && !asksFor(chosen, "--renumber", p.Topic) && !asksFor(chosen, "--append", p.Topic) {
			found = append(found, twin.Difference{Kind: twin.Renumbered, Subject: p.Topic, Detail: "the mode is " + p.Mode})
		}
		if p.Mode == "append" {
			r.twin.allowed.Appended(p.Topic)
			found = append(found, r.unannouncedRetries(p.Topic)...)
		}
		switch {
		case p.Renumber && id != was.id:
			r.twin.allowed.Shifted(p.Topic, 0)
		case p.Mode == "append" && r.crash.losesPages:
			r.twin.allowed.Shifted(p.Topic, r.twin.firstUnsynced)
		case p.Renumber:
			r.twin.allowed.Shifted(p.Topic, r.twin.firstOfStay)
		}
	}
	r.wrong("after the return", found...)
}
