package mirrors

import (
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// Failovers, failbacks and switchovers, as an operator orders them at any broker of a cluster.
// Each is the node's own method, called as the admin API calls it.

// mirrorOf names the mirror of one cluster at another.
func mirrorOf(far farCluster) string { return "from-" + far.clusterID() }

// spec describes the mirror of a cluster.
func (w *world) spec(far farCluster) mirrorconfig.Spec {
	var addresses []string
	for _, id := range far.brokers() {
		addresses = append(addresses, fmt.Sprintf("%s-%d:9092", far.clusterID(), id))
	}
	return mirrorconfig.Spec{Name: mirrorOf(far), Bootstrap: addresses, Topics: cluster.TopicName}
}

// anyFar picks a cluster that c may mirror.
func (w *world) anyFar(d kernel.Dice, c *site) farCluster {
	for {
		f := w.fars[d.IntN(len(w.fars))]
		if f.clusterID() != c.ID {
			return f
		}
	}
}

// verb has a broker of a cluster do an operator's verb as a task, and tells what it came to.
func (w *world) verb(d kernel.Dice, c *site, what string, do func(ctx context.Context, m *mirror.Mirrors) error) bool {
	kind, _, _ := strings.Cut(what, " ")
	at := d.IntN(len(c.Machines))
	for i := range c.Machines {
		m := c.Machines[(at+i)%len(c.Machines)]
		if !m.Serves() {
			continue
		}
		w.verbs[kind]++
		if name, ok := strings.CutPrefix(what, "accept-gap "); ok {
			w.check.accepted[c.ID+name] = w.k.Now
		}
		w.noteIssued(c, what)
		w.k.Probe("verb: " + kind)
		if !w.healed && d.Chance(w.o.LateVerbs) {
			w.k.After(d.Between(100*time.Millisecond, 20*time.Second), "verb again", func() {
				if w.mutation.retriesAreOld {
					w.order(m, what+", asked again", do)
					return
				}
				w.noteIssued(c, what) // a verb names no start: asked again, it is a new order
				w.order(m, what+", asked again", w.underWay(c, what, do))
			})
		}
		w.order(m, what, w.underWay(c, what, do))
		return true
	}
	return false
}

// endedBy is the mirror at c that a verb promotes, "" for one that promotes nothing.
func endedBy(c *site, what string) string {
	if words := strings.Fields(what); len(words) > 1 && (words[0] == "failover" || words[0] == "switchover") {
		return c.ID + words[1]
	}
	return ""
}

// noteIssued takes note of an order to promote.
func (w *world) noteIssued(c *site, what string) {
	if name := endedBy(c, what); name != "" {
		w.check.issued[name] = w.k.Now
	}
}

// underWay has the checkers know of an order to promote until it is answered, or its broker ends.
func (w *world) underWay(c *site, what string, do func(ctx context.Context, m *mirror.Mirrors) error) func(ctx context.Context, m *mirror.Mirrors) error {
	name := endedBy(c, what)
	if name == "" {
		return do
	}
	return func(ctx context.Context, m *mirror.Mirrors) error {
		w.check.asking[name]++
		defer func() { w.check.asking[name]-- }()
		return do(ctx, m)
	}
}

func (w *world) order(m *cluster.Machine, what string, do func(ctx context.Context, m *mirror.Mirrors) error) {
	if !m.Serves() {
		return
	}
	kind, _, _ := strings.Cut(what, " ")
	m.Task(func() {
		ctx, cancel := m.Process.WithTimeout(m.Node.Context(), 90*time.Second)
		defer cancel()
		err := do(ctx, m.Node.Mirrors())
		if err != nil {
			w.k.Note(m.Name, "%s: %v", what, err)
			return
		}
		w.k.Probe("verb: " + kind + " done")
		w.k.Note(m.Name, "%s: done", what)
	})
}

// ask has a verb done that needs no more than the mirror's name.
func (w *world) ask(c *site, kind, name string) bool {
	return w.verb(w.k.Dice("operators"), c, strings.TrimSpace(kind+" "+name), func(ctx context.Context, m *mirror.Mirrors) (err error) {
		switch kind {
		case "pause":
			return m.Pause(ctx, name)
		case "resume":
			return m.Resume(ctx, name)
		case "failover":
			_, err = m.FailoverOf(ctx, name, status.FailoverOrder{NoConsistent: true})
		case "abandon":
			_, err = m.Abandon(ctx, name, nil)
		case "accept-gap":
			_, err = m.AcceptGap(ctx, name, nil)
		case "delete":
			return m.Delete(ctx, name)
		case "reopen":
			_, err = m.Reopen(ctx, nil)
		}
		return err
	})
}

// site picks a cluster, and one that it may mirror.
func (w *world) pair(d kernel.Dice) (*site, farCluster) {
	c := w.sites[d.IntN(len(w.sites))]
	return c, w.anyFar(d, c)
}

// present picks a mirror that a cluster has; "" if it has none.
func (w *world) present(d kernel.Dice) (*site, string) {
	from := d.IntN(len(w.sites))
	for i := range w.sites {
		c := w.sites[(from+i)%len(w.sites)]
		if list := c.mirrorRecords(); len(list) > 0 {
			return c, list[d.IntN(len(list))].Name
		}
	}
	return nil, ""
}

// startMirror makes a cluster the mirror of another: as a new mirror where it has no
// topic, else as a failback by the plan of its preview.
func (w *world) startMirror(d kernel.Dice) string {
	c, far := w.pair(d)
	if c.TopicID().IsZero() {
		what := "create " + mirrorOf(far)
		if !w.verb(d, c, what, func(ctx context.Context, m *mirror.Mirrors) error {
			_ = m.Create(ctx, w.spec(far)) // it may be there
			return m.Start(ctx, mirrorOf(far))
		}) {
			return ""
		}
		return c.Prefix + what
	}
	return w.failBackTo(d, c, far)
}

// failback makes a cluster that has the topic a mirror of another one.
func (w *world) failback(d kernel.Dice) string {
	c, far := w.pair(d)
	if c.TopicID().IsZero() {
		return ""
	}
	return w.failBackTo(d, c, far)
}

func (w *world) failBackTo(d kernel.Dice, c *site, far farCluster) string {
	think, quote, rollback := d.Around(500*time.Millisecond), d.Chance(0.85), d.Chance(0.7)
	what := "failback " + mirrorOf(far)
	if !w.verb(d, c, what, w.failingBack(c, far, think, quote, rollback)) {
		return ""
	}
	return c.Prefix + what
}

// failingBack is a failback by the plan of its preview, if it quotes one, after a while of thought.
func (w *world) failingBack(c *site, far farCluster, think time.Duration, quote, rollback bool) func(ctx context.Context, m *mirror.Mirrors) error {
	name := mirrorOf(far)
	return func(ctx context.Context, m *mirror.Mirrors) error {
		_ = m.Create(ctx, w.spec(far))
		r := status.FailbackRequest{PreviewRequest: status.PreviewRequest{Rollback: rollback}}
		if quote {
			p, err := m.Preview(ctx, name, r.PreviewRequest)
			if err != nil {
				return err
			}
			w.check.previewed(c, &p)
			r.Plan = p.Plan
			if err := clock.Sleep(ctx, think); err != nil {
				return err
			}
		}
		_, err := m.Failback(ctx, name, r)
		return err
	}
}

func (w *world) failover(d kernel.Dice) string { return w.onPresent(d, "failover") }

func (w *world) abandon(d kernel.Dice) string { return w.onPresent(d, "abandon") }

func (w *world) acceptGap(d kernel.Dice) string { return w.onPresent(d, "accept-gap") }

func (w *world) deleteMirror(d kernel.Dice) string { return w.onPresent(d, "delete") }

func (w *world) resume(d kernel.Dice) string { return w.onPresent(d, "resume") }

func (w *world) pause(d kernel.Dice) string {
	c, name := w.present(d)
	if c == nil || !w.ask(c, "pause", name) {
		return ""
	}
	span := d.Between(500*time.Millisecond, 20*time.Second)
	w.k.After(span, "resume", func() { w.ask(c, "resume", name) })
	return fmt.Sprintf("%spause %s for %v", c.Prefix, name, span.Round(time.Millisecond))
}

func (w *world) onPresent(d kernel.Dice, kind string) string {
	c, name := w.present(d)
	if c == nil || !w.ask(c, kind, name) {
		return ""
	}
	return c.Prefix + kind + " " + name
}

func (w *world) reopen(d kernel.Dice) string {
	c := w.sites[d.IntN(len(w.sites))]
	if !w.ask(c, "reopen", "") {
		return ""
	}
	return c.Prefix + "reopen"
}

func (w *world) switchover(d kernel.Dice) string {
	c, name := w.present(d)
	reverse := d.Chance(0.6)
	if c == nil {
		return ""
	}
	what := fmt.Sprintf("switchover %s reverse %v", name, reverse)
	if !w.verb(d, c, what, func(ctx context.Context, m *mirror.Mirrors) error {
		_, err := m.Switchover(ctx, name, status.SwitchoverRequest{TimeoutMs: 8000, SettleMs: 1000, Reverse: reverse,
			SkipFence: w.mirrorsKafka(name)})
		return err
	}) {
		return ""
	}
	return c.Prefix + what
}

// alter changes a setting of a mirror, or where it copies from.
func (w *world) alter(d kernel.Dice) string {
	c, name := w.present(d)
	if c == nil {
		return ""
	}
	a := mirror.Alteration{Settings: map[string]string{"mirror.epoch.headroom": kernel.Pick(d, "0", "3", "8")}}
	if a.Settings["mirror.epoch.headroom"] == "3" { // no draw of its own, so that recorded seeds keep their schedules
		a.Settings["mirror.retention.ms"] = "-1"
		w.k.Probe("operator: a mirror keeps what its source deletes")
	}
	if d.Chance(0.15) {
		a = mirror.Alteration{Bootstrap: w.spec(w.anyFar(d, c)).Bootstrap} // another cluster answers there (R26)
		w.k.Probe("operator: a mirror is pointed at another cluster")
	}
	what := "alter " + name
	if !w.verb(d, c, what, func(ctx context.Context, m *mirror.Mirrors) error {
		_, err := m.Alter(ctx, name, a)
		return err
	}) {
		return ""
	}
	return c.Prefix + what
}
