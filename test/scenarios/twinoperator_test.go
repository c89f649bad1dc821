//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// loseKafka lets Kafka acknowledge writes that are never mirrored, and fails over as the status advises.
func (g *generator) loseKafka(flags ...string) {
	if g.hasAwkwardTails {
		g.beforeAwkwardTails()
	}
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.add((*run).disconnect, "the source is lost to the standby")
	if g.hasAwkwardTails {
		g.nested(g.writeAwkwardTails)
	}
	if g.percent(70) {
		g.recovers = true
		g.add(func(r *run) { r.twin.fate = r.twin.allowed.Unmirrored }, "Kafka accepts writes that are never mirrored")
		g.nested(func() { g.some(1, 3, traffic) })
	}
	g.add(func(r *run) {
		r.twin.fate = nil
		r.source.closeProducers()
		advice := r.awaitAdvice("failover")
		if r.operation == plainFailover {
			advice = strings.Replace(advice, " --consistent", "", 1)
		}
		r.takeOver(r.runPrinted(advice, append(flags, "--yes")...))
	}, "fail over as printed %s", strings.Join(flags, " "))
	if g.hasAwkwardTails {
		g.retryAtTidemark()
	}
	g.compareWithTwin("after the failover")
}

func (g *generator) switchOverAsPrinted() {
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.some(0, 2, traffic)
	g.add(func(r *run) {
		r.source.closeProducers()
		r.takeOver(r.runPrinted("tidemark mirror switchover standby --settle 500ms --yes"))
	}, "switch over")
	g.compareWithTwin("after the switchover")
}

// takeOver takes the result of a command that makes Tidemark the primary.
func (r *run) takeOver(result output) {
	r.must(result.err())
	r.target = r.tidemark
	r.followRoute(result)
}

// The advice with which the check and the status ask the operator to confirm what people did at Kafka, and to
// copy one of its settings or to remove one that differs.
var (
	advisedCommand = regexp.MustCompile("tidemark mirror (accept-gap|accept-removals|drop-kept|refetch|resume) [^`\"]*")
	advisedSetting = regexp.MustCompile(`^set (\S+=\S+) on every node$`)
	advisedRemoval = regexp.MustCompile(`^delete the dynamic ` + changedBrokerSetting + ` of this cluster`)
)

// awaitCleanCheck follows the advice on the screen until the check passes, without lag, on evidence that is newer than
// the last change.
func (r *run) awaitCleanCheck() {
	if r.awaitsCure {
		r.awaitMirroredDespiteFault()
		return
	}
	since := time.Now().UnixMilli()
	r.poll("mirror check passes", func() error {
		var check checkResult
		var status struct {
			Situation struct {
				Command string
				Causes  []struct{ Fix string }
			}
		}
		if err := errors.Join(r.get("/check", &check), r.get("", &status)); err != nil {
			return err
		}
		advice := []string{status.Situation.Command}
		for _, n := range check.Items {
			advice = append(advice, n.Fix)
		}
		for _, cause := range status.Situation.Causes {
			advice = append(advice, cause.Fix)
		}
		if i := slices.IndexFunc(advice, r.follow); i >= 0 {
			return fmt.Errorf("it has advised: %s", advice[i])
		}
		lags := slices.ContainsFunc(check.Verdict.Notes, func(n note) bool { return n.Kind == "lagging" })
		if check.Ready && check.Verdict.State == "complete" && check.Verdict.AsOf > since && !lags {
			return nil
		}
		failed := slices.DeleteFunc(check.Items, func(n note) bool { return n.Level != "fail" })
		return fmt.Errorf("%+v; %+v", failed, check.Verdict)
	})
}

// follow reports whether a piece of advice had something to do.
func (r *run) follow(advice string) bool {
	if setting := advisedSetting.FindStringSubmatch(advice); setting != nil {
		for _, n := range append(r.peers, r.node.Node) {
			r.must(n.Stop())
			n.Set(setting[1]).StartReady()
		}
		r.cover("operator: copied a setting")
		return true
	}
	if advisedRemoval.MatchString(advice) {
		r.must(r.setBrokerDefault(r.tidemark, nil, false), r.setBrokerDefault(r.tidemark, nil, true))
		r.cover("operator: removed a setting")
		return true
	}
	command := strings.TrimSuffix(advisedCommand.FindString(advice), " --dry-run")
	switch {
	case command == "":
		return false
	case strings.Contains(command, " refetch "), strings.Contains(command, " resume "):
		r.runPrinted(command)
	default:
		r.runPrinted(command, "--yes")
	}
	return true
}

// goBack returns to Kafka by the recommended plan, or in a mode that the operator has a reason to choose.
func (g *generator) goBack() {
	mode := oneOf(g, "recommended", "recommended", "recommended", "rebuild", "renumber", "new cluster")
	switch {
	case g.operation == rebuild:
		mode = "new cluster"
	case mode == "new cluster" && (g.routed || g.hasBystander):
		mode = "recommended"
	}
	newCluster := replacement
	if g.changesDefaults { // other scenarios' topics would keep the return from carrying the defaults
		newCluster = unused
	}
	if mode == "new cluster" {
		g.otherClusters = append(g.otherClusters, newCluster)
	}
	if mode == "recommended" {
		g.chooseTruncation()
	}
	topics := g.topicNames()
	g.add(func(r *run) {
		r.tidemark.closeProducers()
		var chosen []string
		for _, topic := range topics {
			if mode == "rebuild" || mode == "renumber" {
				chosen = append(chosen, "--"+mode, r.name(topic))
			}
		}
		if r.twin.retried != nil && mode != "new cluster" { // an append would keep both copies
			chosen = append(chosen, "--rebuild", r.name(retriedTopic), "--rebuild", r.name(largeTopic), "--rebuild", r.name(narrowTopic))
		}
		if mode == "new cluster" {
			r.source, r.sourceRole = r.useKafka(newCluster), newCluster
			defer r.lockVerification()()
			chosen = []string{"--to", r.source.addr}
			if r.operation == rebuild {
				chosen = append(chosen, "--source-config", r.properties(r.name(mirrorUser)))
			}
			r.returnAsPrinted("tidemark mirror return standby --dry-run --admin-config admin.properties", chosen...)
		} else {
			r.connect(original)
			r.returnAsPrinted(r.awaitAdvice("return"), chosen...)
			r.twin.allowed.KafkaIsBack()
		}
		r.coverIf(!r.blocked, "return: "+mode)
	}, "return as printed: %s", mode)
	g.writeEverywhere()
	g.compareWithTwin("after the return")
}

func (r *run) lockVerification() (unlock func()) {
	lock := r.kafka[r.sourceRole].verifying
	lock.Lock()
	return lock.Unlock
}

func (r *run) returnAsPrinted(preview string, chosen ...string) {
	out, started := r.operate("mirror return", strings.Replace(preview, "admin.properties", r.properties(admin), 1), chosen)
	if !started {
		return
	}
	r.target = r.source
	r.followRoute(out)
	r.runPrinted("tidemark vault purge --replayed --yes") // too early, so it must find nothing that a replay needs
	for _, replay := range out.allPrinted("vault replay") {
		result := r.runPrinted(replay, "--yes")
		// An expired record may have been a tombstone, so no right result exists and the operator must decide.
		if result.code == 1 && strings.Contains(string(result.stderr), "--again") && r.twin.allowed.HasExpiredKeys() {
			r.cover("blocked: uncertain keys")
			r.t.Logf("blocked beforehand: %s", r.node.last)
			r.blocked = true
			return
		}
		r.must(result.err())
		r.cover("operator: printed replay")
	}
}

// asksToAcceptLoss matches the flags with which an operator accepts that no right result exists.
var asksToAcceptLoss = regexp.MustCompile(`--accept[ =][a-z-]+|--allow-expiry`)

// operate runs a preview and the commands that it prints, until one starts the operation. It ends the scenario as
// blocked if the operator would have to accept a loss.
func (r *run) operate(operation, preview string, chosen []string) (result output, started bool) {
	out := r.runPrinted(preview, chosen...)
	for range 5 {
		next := out.printed(operation)
		loss := asksToAcceptLoss.Find(out.stdout)
		switch {
		case out.code != 0 && loss != nil:
			r.cover("blocked: " + string(loss))
			r.t.Logf("blocked beforehand: %s", r.node.last)
			r.blocked = true
			return out, false
		case out.code != 0 && r.awaitsCure:
			r.cover("blocked until the cure")
			r.cureFault()
			out = r.runPrinted(preview, chosen...)
			continue
		case next == "":
			r.t.Fatalf("the preview prints no command that leads on")
		case !strings.Contains(next, "--plan"):
			out = r.runPrinted(next)
			continue
		}
		compareCost := r.watchSegments()
		result = r.runPrinted(next, "--yes")
		compareCost()
		if result.code == 0 {
			return result, true
		}
		// Retention can move a log start after the preview.
		if !strings.Contains(string(result.stderr), "PLAN_STALE") {
			r.t.Fatalf("the printed command fails: %v", result.err())
		}
		out = r.runPrinted(preview, chosen...)
	}
	r.t.Fatalf("the printed commands lead in a circle")
	return out, false
}

// undo makes a mistake that the twin is spared, amid good writes, and undoes it as printed.
func (g *generator) undo() {
	topic, mistake := g.anyTopic(), oneOf(g, "bad records", "bad records", "deletion")
	g.recovers = true
	var moment time.Time
	g.add(func(r *run) {
		r.awaitCleanCheck()
		moment = r.awaitHistory(time.Now())
		r.twin.fate = r.twin.allowed.Recovered
	}, "choose a moment for %s", topic)
	good := load{topic: topic, count: 4, keys: "a", distinct: 4}
	g.nested(func() {
		g.writeOnBoth(good)
		g.add((*run).awaitCleanCheck, "mirror check passes")
		if mistake == "deletion" {
			g.add(func(r *run) { r.deleteTopic(r.source, r.name(topic)) }, "MISTAKE: delete %s", topic)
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

const badValue = "bad"

func (r *run) restoreAsPrinted(topic string, moment time.Time) {
	chosen := []string{"--at", moment.Format(time.RFC3339Nano), "--replace", topic, "--admin-config", r.properties(admin)}
	out, started := r.operate("mirror restore", "tidemark mirror restore standby --to-source --dry-run", chosen)
	if !started {
		return
	}
	for _, replay := range out.allPrinted("vault replay") {
		r.must(r.runPrinted(replay, append(r.excludeBadRecords(out.printed("vault export")), "--yes")...).err())
	}
	for _, finish := range out.allPrinted("mirror restore") {
		// The twin's retention has deleted the same records, read or not.
		r.must(r.runPrinted(finish, "--accept", unreadRecords, "--yes").err())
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
