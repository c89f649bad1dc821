//go:build kafka

package scenarios

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tidemark/test/scenarios/twin"
)

// undo makes a mistake that the twin is spared, amid good writes, and undoes it as printed.
func (g *generator) undo() {
	topic, mistake := g.anyTopic(), oneOf(g, "bad records", "bad records", "deletion")
	if mistake == "deletion" && g.brokerDefaults["auto.create.topics.enable"] == "true" {
		mistake = "deletion under a producer"
	}
	var moment time.Time
	g.add(func(r *run) {
		r.awaitCleanCheck()
		moment = r.awaitHistory(time.Now())
		r.twin.fate = r.twin.allowed.Replayed
	}, "choose a moment for %s", topic)
	good := load{topic: topic, count: 4, keys: "a", distinct: 4}
	g.nested(func() {
		g.writeOnBoth(good)
		g.add((*run).awaitCleanCheck, "mirror check passes")
		if mistake != "bad records" {
			g.add(func(r *run) { r.deleteTopic(r.source, r.name(topic)) }, "MISTAKE: delete %s", topic)
			if mistake != "deletion" {
				g.keepWriting(topic, &moment)
			}
			return
		}
		g.add(func(r *run) {
			bad := r.twinRecords(load{topic: topic, count: 3, keys: "a", distinct: 3})
			for i := range bad {
				bad[i].Value = []byte(badValue)
			}
			r.writeTo(r.source, producerID{library: franzGo}, bad, true)
		}, "MISTAKE: bad values for a0..2 in %s-0", topic)
		good.count, good.distinct = 1, 1
		g.writeOnBoth(good)
		g.add(func(r *run) { r.awaitCleaner(topic) }, "compaction runs")
	})
	g.add(func(r *run) {
		r.twin.fate = nil
		r.source.closeProducers()
		r.restoreAsPrinted(r.name(topic), moment)
		r.coverIf(!r.blocked, "undo: "+mistake)
	}, "replace %s at Kafka, replay and finish, as printed", topic)
	g.compareWithTwin("after the undo")
}

const deletionUnderProducer = "undo: deletion under a producer"

// keepWriting lets a producer create a deleted topic again. It may have held its first record since before the moment.
func (g *generator) keepWriting(topic string, moment *time.Time) {
	wasInFlight := g.percent(50)
	g.add(func(r *run) {
		r.await("the producer creates "+topic, func() error { return r.useTopic(r.source, topic) })
		r.awaitLeaders(r.source, r.name(topic), 1)
		records := r.twinRecords(load{topic: topic, count: 6, keys: "b", distinct: 6})
		if wasInFlight {
			records[0].Timestamp = moment.UnixMilli() - 5
		}
		r.writeOnBoth(plainProducer, records, true)
	}, "its producer keeps writing; a record was in flight=%t", wasInFlight)
}

const badValue = "bad"

func (r *run) restoreAsPrinted(topic string, moment time.Time) {
	chosen := []string{"--at", moment.Format(time.RFC3339Nano), "--replace", topic, "--admin-config", r.properties(admin)}
	const preview, splitApplication = "tidemark mirror restore standby --to-source --dry-run", "split-application"
	if r.covered["group: "+transactionalGroup] {
		asks := bytes.Contains(r.runPrinted(preview, chosen...).stdout, []byte(splitApplication))
		if r.twin.allowed.Exempts(twin.NoOutput, asks) {
			chosen = append(chosen, "--accept", splitApplication)
		}
	}
	out, started := r.operate("mirror restore", preview, chosen, r.confirm)
	if !started {
		return
	}
	for _, replay := range out.allPrinted("vault replay") {
		r.must(r.runPrinted(replay, append(r.excludeBadRecords(out.printed("vault export")), "--yes")...).err())
	}
	for _, finish := range out.allPrinted("mirror restore") {
		result := r.confirm(finish)
		asks := result.code != 0 && bytes.Contains(slices.Concat(result.stdout, result.stderr), []byte(unreadRecords))
		if r.twin.allowed.Exempts(twin.UnreadOnFinish, asks && r.twin.allowed.HasDeleted()) {
			result = r.runPrinted(finish, "--accept", unreadRecords, "--yes")
		}
		r.must(result.err())
	}
}

// excludeBadRecords chooses lines of the export, as the manual describes, and returns the flags that exclude them.
func (r *run) excludeBadRecords(export string) []string {
	if export == "" {
		return nil
	}
	listed := r.runPrinted(export)
	r.must(listed.err())
	var bad strings.Builder
	for line := range strings.Lines(string(listed.stdout)) {
		if strings.Contains(line, `"value":"`+badValue+`"`) {
			bad.WriteString(line)
		}
	}
	if bad.Len() == 0 {
		return nil
	}
	file := filepath.Join(r.t.TempDir(), "bad.json")
	r.must(os.WriteFile(file, []byte(bad.String()), 0o600))
	return []string{"--exclude-file", file}
}
