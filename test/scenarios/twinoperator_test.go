//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"tidemark/test/fixture/cluster"
	"tidemark/test/scenarios/twin"
)

// habits are how a scenario's operator works.
type habits struct {
	// readsManual is set if the operator types the manual's commands where the screen prints others.
	readsManual bool
	// aborts is set if the first return is aborted once it has copied everything.
	aborts bool
	// isDistant is set if Kafka is far away at the return, during which an application keeps writing.
	isDistant bool
	// isEarly is set if the operator previews the return while Kafka is still unreachable.
	isEarly bool
}

const followedManual = "operator: followed the manual"

func (g *generator) chooseHabits() {
	g.habits = habits{readsManual: g.percent(20), aborts: g.percent(20), isDistant: g.percent(15)}
}

// loseKafka lets Kafka acknowledge writes that are never mirrored, and fails over.
func (g *generator) loseKafka(flags ...string) {
	if g.hasAwkwardTails {
		g.beforeAwkwardTails()
	}
	g.cutOffKafka()
	if g.hasAwkwardTails {
		g.nested(g.writeAwkwardTails)
	}
	g.writeTail()
	g.failOver(flags...)
}

func (g *generator) cutOffKafka() {
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.add(func(r *run) {
		r.disconnect()
		r.noteMirrored()
	}, "the source is lost to the standby")
}

func (g *generator) writeTail() {
	if !g.percent(70) {
		return
	}
	g.recovers = true
	g.add(func(r *run) { r.twin.fate = r.twin.allowed.Unmirrored }, "Kafka accepts writes that are never mirrored")
	g.nested(func() {
		g.some(1, 3, traffic)
		g.runApplications()
	})
}

func (g *generator) failOver(flags ...string) {
	readsManual := g.habits.readsManual
	g.add(func(r *run) {
		r.twin.fate = nil
		r.twin.firstOfStay = twin.ID(r.serial + 1)
		r.source.closeProducers()
		command := r.awaitAdvice("failover")
		if readsManual {
			command = "tidemark mirror failover standby"
		}
		r.failOverBy(command, flags...)
	}, "fail over %s; by the manual=%t", strings.Join(flags, " "), readsManual)
	if g.hasAwkwardTails {
		g.retryAtTidemark()
		g.readOnAtTidemark()
		g.readPastRetries()
	}
	g.compareWithTwin("after the failover")
}

var (
	setBackGroups = regexp.MustCompile(`were set back by up to [^:]+: ((?:\S+, )*\S+)`)
	rereadCommand = regexp.MustCompile(`tidemark mirror failover .* --groups-ahead reread.*`)
)

// failOverBy chooses to reread if the failover asks. Only the groups that its result names may have been set back, and
// the judge decides how far.
func (r *run) failOverBy(command string, flags ...string) {
	result := r.runPrinted(command, append(flags, "--yes")...)
	if reread := rereadCommand.Find(result.stderr); result.code == 1 && reread != nil {
		result = r.runPrinted(string(reread), "--yes")
	}
	r.takeOver(result)
	complete := r.twin.checkedAt
	if began := r.twin.openSince; !began.IsZero() && began.Before(complete) {
		complete = began
	}
	r.twin.openSince = time.Time{}
	text := strings.Join(strings.Fields(string(result.stdout)+string(result.stderr)), " ")
	for _, match := range setBackGroups.FindAllStringSubmatch(text, -1) {
		for group := range strings.SplitSeq(strings.TrimSuffix(match[1], "."), ", ") {
			r.twin.allowed.SetBack(group, complete)
		}
	}
}

func (g *generator) switchOverAsPrinted() {
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.some(0, 2, traffic)
	g.add(func(r *run) {
		r.source.closeProducers()
		r.twin.firstOfStay = twin.ID(r.serial + 1)
		r.takeOver(r.runPrinted("tidemark mirror switchover standby --settle 500ms --yes",
			"--admin-config", r.properties(r.name(operatorUser))))
		r.requireFenced(slices.Sorted(maps.Keys(r.topicIDs(r.source))))
		r.noteMirrored()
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
	advisedCommand = regexp.MustCompile("tidemark mirror (accept-removals|refetch|resume) [^`\"]*")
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
	r.twin.checkedAt = time.Now()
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

// asksToAcceptLoss matches the flags with which an operator accepts that deleted records leave no right result.
var asksToAcceptLoss = regexp.MustCompile(`--accept[ =](older|erased)-records`)

var printedAbort = regexp.MustCompile(`(?m)kafka-transactions.sh (.* abort .*)$`)

// abortAsPrinted runs Kafka's tool for the transactions that a preview cannot prove to hang, because ACLs may hide
// their coordinator's state.
func (r *run) abortAsPrinted(preview output) {
	for _, command := range printedAbort.FindAllStringSubmatch(string(preview.stdout), -1) {
		args := strings.Fields(strings.Replace(command[1], "admin.properties", r.properties(admin), 1))
		out, err := cluster.RunJava(r.ctx, r.t, "org.apache.kafka.tools.TransactionsCommand", args...)
		r.must(errorUnless(err == nil, "%s: %v\n%s", command[0], err, out))
	}
	r.cover("operator: aborted a hanging transaction")
}

// confirm runs a command that a preview has printed.
func (r *run) confirm(command string) output { return r.runPrinted(command, "--yes") }

// operate runs a preview and the commands that it prints, and hands start the one that starts the operation. It ends the
// scenario as blocked if the operator would have to accept a loss that the scenario's deletions can explain.
func (r *run) operate(operation, preview string, chosen []string, start func(string) output) (result output, started bool) {
	out := r.runPrinted(preview, chosen...)
	for range 5 {
		next := out.printed(operation)
		loss := asksToAcceptLoss.Find(out.stdout)
		switch {
		case out.code != 0 && loss != nil && r.twin.allowed.Exempts(twin.RefusedAfterDeletion, r.twin.allowed.HasDeleted()):
			r.cover("blocked: " + string(loss))
			r.t.Logf("blocked beforehand: %s", r.node.last)
			r.blocked = true
			return out, false
		case out.code != 0 && r.awaitsCure:
			r.cover("blocked until the cure")
			r.cureFault()
			out = r.runPrinted(preview, chosen...)
			continue
		case next == "" && printedAbort.Match(out.stdout):
			r.abortAsPrinted(out)
			out = r.runPrinted(preview, chosen...)
			continue
		case next == "" && strings.Contains(string(out.stdout), "Stop the producers "+r.name("")):
			r.cover("operator: waited for a transaction") // a coordinator lists none until it has begun to load
			r.endOpenTransactions(0)
			out = r.runPrinted(preview, chosen...)
			continue
		case next == "" && strings.Contains(string(out.stderr), "share coordinator may be unavailable"):
			r.cover("operator: repeated a preview") // Kafka can hold the request while another scenario deletes a topic
			out = r.runPrinted(preview, chosen...)
			continue
		case next == "":
			r.t.Fatalf("the preview prints no command that leads on")
		case strings.Contains(next, "--accept") && !slices.Contains(chosen, "--accept"), strings.Contains(next, "--allow-expiry"):
			r.t.Fatalf("the preview asks to accept a loss that nothing explains")
		case !strings.Contains(next, "--plan"):
			out = r.runPrinted(next)
			continue
		}
		r.twin.preview = out
		result = r.watchingSegments(func() output { return start(next) })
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
