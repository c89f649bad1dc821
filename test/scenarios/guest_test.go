//go:build kafka

package scenarios

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"tidemark/test/fixture/process"
)

// firstGuestSeed leaves the lower seeds to the client's way, for whose many modes the fixed ones were chosen.
const firstGuestSeed = 10_000

// chooseLedgerGuests has a random source of its own for each return, so that it changes no other step of a seed.
func (g *generator) chooseLedgerGuests(aborts bool) guests {
	if g.seed < firstGuestSeed {
		return guests{}
	}
	return drawGuests(rand.New(rand.NewPCG(g.seed, uint64(100+len(g.steps)))), aborts)
}

func (ways guests) String() string {
	return map[guests]string{
		{true, true}: ", with a guest", {first: true}: ", with a guest until the abort", {last: true}: ", with a guest after the abort",
	}[ways]
}

// awaitTurn waits until the shared Kafka is free for the return, unless it has its turn already.
func (r *returning) awaitTurn() {
	if r.endTurn != nil {
		return
	}
	end := r.kafka[r.sourceRole].takeTurn(r.guests)
	r.endTurn = sync.OnceFunc(func() {
		r.stopGuest()
		if r.t.Failed() && r.guests != (guests{}) { // its partitions would keep the guests of other scenarios out
			r.node.Command("mirror", "return", "standby", "--abort", "--yes")
		}
		end()
	})
	r.t.Cleanup(r.endTurn)
}

// inWay adapts the flags of the attempt that is due.
func (r *returning) inWay(args []string) []string {
	if !r.hasGuest {
		return args
	}
	args = slices.DeleteFunc(args, func(flag string) bool { return strings.HasPrefix(flag, "--renumber=") })
	return append(args, r.guestFlags()...)
}

// waiveRehearsal follows a preview whose guest cannot rehearse under Kafka's naming policy, and reports whether it did.
func (r *returning) waiveRehearsal() bool {
	const flag = "--accept=" + unrehearsed
	isAsked := r.hasGuest && r.policy == namePolicy && mentions(r.plan.Blockers, "guest rehearses", "--accept "+unrehearsed)
	if !isAsked || slices.Contains(r.accepted, flag) {
		return false
	}
	r.accepted = append(r.accepted, flag)
	return true
}

// noteTruncation requires of a topic whose log a guest truncates what a rebuild must do for its tail and its groups.
func (r *returning) noteTruncation(t topicPlan) {
	if t.Mode != "truncate" && t.Mode != "rewrite" {
		return
	}
	if old := r.source.ledger[t.Topic]; old != nil {
		r.replaced[t.Topic] = old
	}
	delete(r.appended, t.Topic) // it removes what an aborted return has appended
	delete(r.forfeits, t.Topic)
}

// runReturn runs the command to its end. A guest that only copies has none, so it keeps running once Kafka has caught up.
func (r *returning) runReturn(status any, args []string) output {
	if !r.hasGuest || !slices.Contains(args, "--copy-only") {
		return r.mirror(status, "return", args...)
	}
	r.guest = &process.Process{
		Bin: r.bin, LogFile: filepath.Join(r.t.TempDir(), "guest.log"),
		Args: slices.Concat([]string{"mirror", "return", "standby", "--api", "http://" + r.node.HTTP}, args),
	}
	r.must(r.guest.Start())
	r.poll("Kafka has caught up with the guest", func() error {
		said := r.guest.Output()
		r.node.last = strings.Join(r.guest.Args, " ") + "\n" + said
		return errorUnless(!r.guest.Running() || strings.Contains(said, "Kafka has caught up"), "%s", r.guest.LastLine())
	})
	if r.guest.Running() {
		return output{}
	}
	said := []byte(r.guest.Output())
	return output{code: max(r.guest.ExitCode(), 1), stdout: said, stderr: said}
}

func (r *returning) stopGuest() {
	if r.guest != nil {
		r.guest.End(syscall.SIGINT)
		r.guest = nil
	}
}
