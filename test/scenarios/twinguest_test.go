//go:build kafka

package scenarios

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"

	"tidemark/test/fixture/process"
	"tidemark/test/scenarios/twin"
)

const (
	returnedWithGuest  = "return: with a guest"
	guestAfterAbort    = "return: with a guest, after an abort without one"
	clientAfterAbort   = "return: without a guest, after an abort with one"
	guestWasRestarted  = "return: the guest was killed and started again"
	guestPercent       = 60
	changesWaysPercent = 50
)

// guests says which attempts of a return have a guest. Only an operator who aborts makes a first one.
type guests struct{ first, last bool }

// chooseGuests has a random source of its own, so that it changes no other step of a seed.
func (g *generator) chooseGuests(mode string) guests {
	if mode == byRenumber {
		return guests{}
	}
	return drawGuests(rand.New(rand.NewPCG(g.seed, 21)), g.habits.aborts)
}

func drawGuests(random *rand.Rand, aborts bool) guests {
	last := random.IntN(100) < guestPercent
	changesWays := aborts && random.IntN(100) < changesWaysPercent
	return guests{first: last != changesWays, last: last}
}

// flagsOf returns what the operator adds to the preview of an attempt.
func (w *twinReturn) flagsOf(hasGuest bool) []string {
	if !hasGuest {
		return w.chosen
	}
	return slices.Concat(w.chosen, w.guestFlags())
}

func (r *run) guestFlags() []string {
	return []string{"--broker-config", r.kafka[r.sourceRole].Node(1).PropsFile(), "--command-config", r.properties(admin)}
}

// takeTurn waits until the shared Kafka is free for the return. Kafka can have one guest, and no other return meanwhile.
func (w *twinReturn) takeTurn() (end func()) { return w.kafka[w.sourceRole].takeTurn(w.guests) }

func (k *sharedKafka) takeTurn(ways guests) (end func()) {
	returns := &k.returns
	if ways.first || ways.last {
		returns.Lock()
		return returns.Unlock
	}
	returns.RLock()
	return returns.RUnlock
}

// copyAsGuest runs a guest until Kafka has caught up with an application that keeps writing, and then kills it.
func (w *twinReturn) copyAsGuest(command string) output {
	guest := &process.Process{
		Bin: w.bin, LogFile: filepath.Join(w.t.TempDir(), "guest.log"),
		Args: append(w.argsOf(command), "--copy-only", "--yes", "--api", "http://"+w.node.HTTP),
	}
	w.must(guest.Start())
	defer guest.End(syscall.SIGKILL)
	defer func() { w.node.last = command + "\n" + guest.Output() }()
	w.poll("Kafka has caught up with the guest", func() error {
		if !guest.Running() {
			return nil
		}
		w.writeOnBoth(plainProducer, w.twinRecords(load{topic: w.busy, count: 3, keys: "busy", distinct: 3}), true)
		var status struct {
			Phase    string
			CaughtUp bool
		}
		if err := w.get("/return", &status); err != nil {
			return err
		}
		return errorUnless(status.Phase == "verifying" && status.CaughtUp, "%+v", status)
	})
	if guest.Running() {
		return output{}
	}
	return output{code: max(guest.ExitCode(), 1), stderr: []byte(guest.Output())}
}

// withGuest leaves only the reasons for which a guest, too, gives a topic a new id.
func withGuest(topics map[string]topicAtKafka) {
	for name, t := range topics {
		if t.reason != twin.OperatorsChoice && t.reason != twin.TopicRecreated {
			topics[name] = topicAtKafka{id: t.id}
		}
	}
}

func (w *twinReturn) coverGuests() { w.coverWays(w.guests, w.aborts) }

func (r *run) coverWays(ways guests, aborts bool) {
	r.coverIf(ways.last, returnedWithGuest)
	r.coverIf(aborts && ways == guests{last: true}, guestAfterAbort)
	r.coverIf(aborts && ways == guests{first: true}, clientAfterAbort)
}
