package tokafka

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

var update = flag.Bool("update", false, "rewrite testdata/incidents")

// leaveChangedKeys leaves two of a tail's four records waiting, because their keys have newer records.
func (p *pair) leaveChangedKeys() {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.put("orders", "a=0")
	p.startMirror("orders")
	p.failOver()
	p.kafka.put("orders", "a=tail b=tail c=tail d=tail")
	time.Sleep(time.Second)
	p.here.put("orders", "a=new b=new")
	p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
}

// leaveSkipped moves a group past a tail of one record, which stays at Kafka.
func (p *pair) leaveSkipped() {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.produce("orders", "a")
	p.startMirror("orders")
	p.failOver()
	p.kafka.produce("orders", "tail")
	p.here.produce("orders", "b")
	p.here.commit("readers", "orders", 2)
	p.startReturn(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true})
	p.awaitEnd(meta.ReturnDone, "")
}

func (p *pair) awaitReturn(phase meta.ReturnPhase) {
	await(p.t, "the return is "+string(phase), func() bool { return p.record().Return.Phase == phase })
}

// beginCopy starts a return that stops before its cutover.
func (p *pair) beginCopy(r status.ReturnRequest) {
	r.CopyOnly = true
	p.startRecommended(r)
	await(p.t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
}

// laterOperations are what can follow an incident, in this order.
var laterOperations = []struct {
	name string
	run  func(*pair)
}{
	{"the incident", func(*pair) {}},
	{"another failover", func(p *pair) {
		if p.record().Want != meta.WantStopped {
			p.failOver()
		}
	}},
	{"a return in progress", func(p *pair) { p.beginCopy(status.ReturnRequest{Renumber: []string{"*"}}) }},
	{"its abort", func(p *pair) {
		check(p.t, p.abortReturn(false))
		p.awaitReturn(meta.ReturnAborted)
	}},
	{"a finished return", func(p *pair) {
		p.startRecommended(status.ReturnRequest{Renumber: []string{"*"}})
		p.awaitReturn(meta.ReturnDone)
	}},
}

// incidents leave each kind of vault entry.
var incidents = map[string]func(*pair){
	"undelivered":  func(p *pair) { p.rebuildWithTail() },
	"delivered":    func(p *pair) { p.returnAsRecommended(p.stayWithTails()) },
	"changed-keys": (*pair).leaveChangedKeys,
	"skipped":      (*pair).leaveSkipped,
	"output":       leavings[vault.CauseSourceTail],
	"older":        leavings[vault.CauseSourceOnly],
	"lost":         leavings[log.CauseDivergence],
	"consistent":   leavings[log.CauseConsistent],
	"displaced": func(p *pair) {
		leavings[log.CauseTimeline](p)
		p.loseCutoverCopies() // a failover would bring the record back
	},
	"partly-replayed": func(p *pair) {
		partial := vault.Replay{Topic: "orders", Partial: true, Undecided: true, Uncertain: true}
		check(p.t, p.here.Vault().NoteReplay(p.rebuildWithTail(), partial))
	},
	"withheld": func(p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.createTopic("state", 1, compacted)
		p.startMirror("orders", "state")
		p.failOver()
		p.kafka.commitAll("orders=line state=position")
		p.here.put("state", "k=later")
		p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders", "state"}})
	},
	"shorter-copy": func(p *pair) {
		p.stayWithTails()
		_, err := p.here.Mirrors().Returns().SaveTail(p.t.Context(), mirror, status.SaveTailRequest{})
		check(p.t, err)
		p.kafka.produce("orders", "last")
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders", "state"}, NoDeliver: true})
		p.awaitReturn(meta.ReturnDone)
	},
	"deleted-topic": func(p *pair) {
		p.deleteWithTail()
		p.returnAsRecommended(status.ReturnRequest{})
	},
	"aborted": func(p *pair) {
		request := p.stayWithTails()
		request.CopyOnly, request.NoDeliver = true, true
		p.startReturn(request)
		await(p.t, "the copy has caught up", func() bool { return p.returnStatus().CaughtUp })
		check(p.t, p.abortReturn(false))
		p.awaitReturn(meta.ReturnAborted)
	},
	"no-copy": func(p *pair) {
		p.rebuildWithTail()
		p.here.stop()
		check(p.t, p.here.disk.RemoveAll("/data/vault"))
		p.here.start()
	},
	"restore": func(p *pair) {
		p.startRestore(p.mistake(0))
		p.awaitEnd(meta.ReturnDone, "")
	},
	"switchover": func(p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.startMirror("orders")
		p.awaitSwitchover()
		p.here.produce("orders", "new")
		p.returnAsRecommended(status.ReturnRequest{})
	},
}

// TestRecordedIncidents pins what the statuses offer for a replay and for a purge. Read every difference before you
// accept it with -update.
func TestRecordedIncidents(t *testing.T) {
	t.Parallel()
	for name, incident := range incidents {
		t.Run(name, func(t *testing.T) {
			inBubble(t, neverSyncs, func(t *testing.T, p *pair) {
				incident(p)
				var got strings.Builder
				for _, operation := range laterOperations {
					operation.run(p)
					time.Sleep(time.Minute) // for the mirror, and the confirmation of what it has copied
					fmt.Fprintf(&got, "== after %s\n%s", operation.name, p.describeVault())
				}
				file := filepath.Join("testdata", "incidents", name+".txt")
				if *update {
					check(t, os.WriteFile(file, []byte(got.String()), 0o600))
				}
				want, err := os.ReadFile(file)
				check(t, err)
				if got.String() != string(want) {
					t.Errorf("%s has other statuses than these:\n%s", file, &got)
				}
			})
		})
	}
}

// varying matches the times, the topic ids and the producer ids in JSON.
var varying = regexp.MustCompile(`9466\d{8}|"topicId":"[^"]*"|"rewrittenProducers":\[[\d,]+]`)

// describeVault has a line for each vault entry, and for all that the statuses say about one.
func (p *pair) describeVault() string {
	var lines, names []string
	add := func(label string, value any) {
		text, err := json.Marshal(value)
		check(p.t, err)
		if !slices.Contains([]string{"null", "[]", `""`, "false", "0"}, string(text)) {
			lines = append(lines, label+" "+string(text))
		}
	}
	returns := p.here.Mirrors().Returns()
	returned, _ := returns.Status(p.t.Context(), mirror) // an operation that has not taken place lists nothing
	restored, _ := returns.ToSource().Status(p.t.Context(), mirror)
	for label, st := range map[string]status.ReturnStatus{"return": returned, "restore": restored} {
		for list, tails := range map[string][]status.SavedTail{
			"unrecovered": st.Unrecovered, "toReview": st.ToReview, "rewritten": st.Rewritten, "withheld": st.Withheld,
			"replayed": st.Replayed, "displaced": st.Displaced,
		} {
			add(label+" "+list, tails)
		}
		for _, e := range st.Owed {
			add(label+" owed", e)
		}
		add(label+" unsearched", st.Unsearched)
		add(label+" unadvised", st.Unadvised)
	}
	if r := returned.Review; r != nil {
		add("review topics", r.Topics)
		add("review entries", r.Entries)
		add("review byId", r.ByID)
		add("review write", r.Write)
		for _, id := range r.Others {
			add(fmt.Sprint("review other, removable: ", slices.Contains(r.Removable, id)), id)
		}
	}
	st, err := p.here.Mirrors().StatusEverywhere(p.t.Context(), mirror)
	check(p.t, err)
	add("overview waiting", st.Situation.Waiting)
	entries, err := p.here.Vault().List()
	check(p.t, err)
	for _, e := range entries {
		names = append(names, e.ID, fmt.Sprintf("%s:%s:%d-%d", e.Topic, e.Cause, e.From, e.To))
		add("vault "+e.ID, e.State)
	}
	for e := range p.here.Image().Ledger() {
		r := e.Record
		names = append(names, e.ID, r.Topic+":missing")
		add("ledger "+e.ID, fmt.Sprintf("%s %s pending=%t carried=%t", r.Kind, r.State, r.Pending, r.Carried))
	}
	replacer := strings.NewReplacer(names...)
	for i, line := range lines {
		lines[i] = varying.ReplaceAllString(replacer.Replace(line), "*") + "\n"
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
