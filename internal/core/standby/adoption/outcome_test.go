package adoption

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

var factNames = map[string]facts{
	"pending": pending, "unreliable": unreliable, "version2": version2, "lossless": lossless, "consistent": consistent, "final": final,
	"marked": marked, "unfinished": unfinished, "sourceAborted": sourceAborted, "sourceCommitted": sourceCommitted,
	"sourceUndecided": sourceUndecided, "complete": complete, "hasOffsets": hasOffsets, "mayArrive": mayArrive,
}

var outcomeNames = map[string]transaction.Outcome{
	"retry": transaction.Pending, "in doubt": transaction.InDoubt, "committed": transaction.Committed, "aborted": transaction.Aborted,
}

// documentedRule is a row of the manual's table.
type documentedRule struct {
	with, without []string
	outcome       string
}

func documentedRules(t *testing.T) (table []documentedRule) {
	page, err := os.ReadFile("../../../../docs/internals/promotion.md")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(page), "`", "")) {
		cells := strings.Split(line, "|")
		if len(cells) != 7 || strings.TrimSpace(cells[1]) != strconv.Itoa(len(table)+1) {
			continue
		}
		table = append(table, documentedRule{strings.Fields(cells[2]), strings.Fields(cells[3]), strings.TrimSpace(cells[4])})
	}
	return table
}

func TestEveryCombinationOfFactsFollowsTheTable(t *testing.T) {
	table, used := documentedRules(t), map[int]bool{}
	if 1<<len(factNames) != factsEnd {
		t.Fatal("a fact has no name in this test")
	}
	for f := range factsEnd {
		holds := func(name string) bool {
			if factNames[name] == 0 {
				t.Fatalf("the table names an unknown fact %q", name)
			}
			return f&factNames[name] != 0
		}
		row := slices.IndexFunc(table, func(r documentedRule) bool {
			return !slices.ContainsFunc(r.with, func(name string) bool { return !holds(name) }) && !slices.ContainsFunc(r.without, holds)
		})
		if row < 0 {
			t.Fatalf("no rule applies to the facts %014b", f)
		}
		want, named := outcomeNames[table[row].outcome]
		if got, rule := f.decide(); !named || got != want || rule != row {
			t.Fatalf("facts %014b: outcome %v by rule %d, want %s by rule %d", f, got, rule+1, table[row].outcome, row+1)
		}
		used[row] = true
	}
	if len(used) != len(table) {
		t.Errorf("only %d of %d rules are ever applied", len(used), len(table))
	}
}

// place is what the standby has of one partition that a transaction wrote to.
type place int

const (
	notWritten place = iota
	promotedWithNothing
	promotedWithRecords
	promotedWithMarker
	stillCopied  // nothing has arrived yet
	undiscovered // selected, but never created here
	placesEnd
)

// situation is the truth about one transaction, which the evidence shows only in part.
type situation struct {
	bumps     bool
	promotion string // failover, consistent or switchover
	fate      string // at the source: open, committed or aborted
	places    [2]place
	// earlier is set if the producer committed an earlier transaction in partition 0, which was copied.
	earlier, offsets bool
	state            string // how far the source's state was read: none, earlier, compacted or all
}

const producerEpoch = 4

func allSituations() (all []situation) {
	for flags := range 8 {
		for _, promotion := range []string{"failover", "consistent", "switchover"} {
			for _, fate := range []string{"open", "committed", "aborted"} {
				for _, state := range []string{"none", "earlier", "compacted", "all"} {
					for n := range placesEnd * placesEnd {
						all = append(all, situation{flags&1 != 0, promotion, fate, [2]place{n / placesEnd, n % placesEnd}, flags&2 != 0, flags&4 != 0, state})
					}
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(s situation) bool { return !s.isPossible() })
}

func (s situation) has(p place) bool { return slices.Contains(s.places[:], p) }

// isPossible applies what each kind of promotion guarantees.
func (s situation) isPossible() bool {
	switch {
	case s.places == [2]place{} && !s.offsets, s.fate == "open" && s.has(promotedWithMarker), s.state == "earlier" && !s.earlier:
		return false
	case s.promotion == "switchover": // it loses nothing, and waits for the markers of decided transactions
		return !s.has(promotedWithNothing) && (s.fate == "open" || !s.has(promotedWithRecords))
	case s.promotion == "consistent" && s.fate == "committed" && s.has(promotedWithMarker):
		return !s.has(promotedWithNothing) && !s.has(promotedWithRecords)
	}
	return true
}

func (s situation) evidence() *Evidence {
	placeOf := func(tp types.TopicPartition) place {
		if tp.Topic != "t" {
			return notWritten
		}
		return s.places[tp.Partition]
	}
	e := &Evidence{
		Lossless: s.promotion == "switchover", Consistent: s.promotion == "consistent", Copying: s.has(stillCopied), Instance: instance(s.stateRecords()...),
		IsMirrored:   func(tp types.TopicPartition) bool { return tp.Topic == "t" },
		IsUnpromoted: func(tp types.TopicPartition) bool { return placeOf(tp) == stillCopied },
	}
	e.Final = e.Lossless && (s.state == "all" || s.state == "compacted")
	for n, p := range s.places {
		t := Trace{TopicPartition: partition(int32(n)), Epoch: producerEpoch, HasRecords: true, Ending: Interrupted}
		switch {
		case p == promotedWithMarker && s.fate == "aborted":
			t.Epoch, t.HasRecords, t.Ending = producerEpoch+1, false, AbortMarker
		case p == promotedWithMarker && s.bumps:
			t.Epoch, t.HasRecords, t.Ending = producerEpoch+1, false, CommitMarker
		case p == promotedWithMarker:
			t.Ending = CommitMarker
		case p == promotedWithRecords:
		case n == 0 && s.earlier && p <= promotedWithNothing:
			t.HasRecords, t.Ending = !s.bumps, CommitMarker
		default:
			continue
		}
		e.Traces = append(e.Traces, t)
	}
	return e
}

// stateRecords returns what was read of the source's __transaction_state.
func (s situation) stateRecords() (read []transaction.Metadata) {
	if s.state == "none" {
		return nil
	}
	if s.earlier {
		read = append(read, record(transaction.PrepareCommit, producerEpoch, s.bumps, partition(0)), record(transaction.CompleteCommit, producerEpoch, s.bumps))
	}
	if s.state == "earlier" {
		return read
	}
	var written []types.TopicPartition
	for n, p := range s.places {
		if p != notWritten {
			written = append(written, partition(int32(n)))
		}
	}
	if s.offsets {
		written = append(written, offsetsPartition)
	}
	read = append(read, record(transaction.Ongoing, producerEpoch, s.bumps, written...))
	ended := int16(producerEpoch + 1)
	if s.fate == "aborted" {
		read = append(read, record(transaction.PrepareAbort, ended, s.bumps, written...))
	}
	if s.fate == "committed" {
		if !s.bumps {
			ended = producerEpoch
		}
		read = append(read, record(transaction.PrepareCommit, ended, s.bumps, written...), record(transaction.CompleteCommit, ended, s.bumps))
	}
	if s.state == "compacted" {
		return read[len(read)-1:]
	}
	return read
}

// truth returns whether all of the transaction is committed here, and whether any of it is or will be.
func (s situation) truth() (all, some bool) {
	if s.fate != "committed" {
		return false, s.fate == "open" && s.has(stillCopied) && !s.has(promotedWithMarker) // the source may yet commit it
	}
	offsetsCopied := s.offsets && s.promotion == "switchover"
	all = !slices.ContainsFunc(s.places[:], func(p place) bool { return p != notWritten && p != promotedWithMarker })
	return all && (s.has(promotedWithMarker) || offsetsCopied), s.has(promotedWithMarker) || s.has(stillCopied) || offsetsCopied
}

func TestEveryResponseToARetriedCommitIsTrue(t *testing.T) {
	outcomes := map[transaction.Outcome]int{}
	for _, s := range allSituations() {
		got := Decide(Producer{ProducerID: 7, Epoch: producerEpoch, Ending: true, Bumps: s.bumps}, s.evidence()).Outcome
		all, some := s.truth()
		name := fmt.Sprintf("%+v", s)
		switch outcomes[got]++; {
		case got == transaction.Committed && !all:
			t.Errorf("%s: the commit succeeds although a part is missing", name)
		case got == transaction.Aborted && some:
			t.Errorf("%s: the producer repeats a transaction that is committed in part", name)
		case got == transaction.InDoubt && s.promotion == "switchover" && s.state == "all" && !s.has(stillCopied) && !s.has(undiscovered):
			t.Errorf("%s: in doubt although everything is known", name)
		}
	}
	for _, o := range []transaction.Outcome{transaction.Committed, transaction.Aborted, transaction.InDoubt} {
		if outcomes[o] == 0 {
			t.Errorf("no situation has the outcome %v", o)
		}
	}
}
