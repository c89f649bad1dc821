//go:build kafka

package scenarios

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/scenarios/judge"
)

// disaster describes how the source is lost and how the operator reacts.
type disaster struct {
	consistent bool
	// racing is set if clients wrote after the last check.
	racing bool
	// restart kills and restarts the standby before the failover.
	restart bool
	// comesBack is the empty Kafka that appears at the source's address first, or original for none.
	comesBack kafkaRole
}

func (g *generator) failover() bool {
	d := disaster{consistent: g.percent(50), racing: g.percent(40), restart: g.percent(15)}
	if g.percent(12) && len(g.otherClusters) == 0 {
		d.comesBack, d.racing = oneOf(g, wiped, wiped, replacement), false
		g.otherClusters = append(g.otherClusters, d.comesBack)
	}
	if g.percent(60) {
		g.cleanUp()
	}
	var check checkResult
	g.add(func(r *run) { check = r.confirmStandby() }, "mirror check passes")
	if d.racing {
		if kind := oneOf(g, lagKinds...); g.percent(50) {
			g.add(func(r *run) { kind.limit(r, laggingRate); r.history[limited+kind.name] = true }, "lag under %s", kind.name)
		}
		g.some(1, 4, writes)
	}
	text := map[kafkaRole]string{original: "the source is lost", wiped: "the source comes back empty", replacement: "the source comes back empty with a new cluster id"}[d.comesBack]
	if d.restart {
		text += "; the standby crashes and restarts"
	}
	g.add(func(r *run) { r.failOver(d, check) }, "%s; failover with consistent=%t", text, d.consistent)
	if d.comesBack == original && g.percent(50) {
		g.unmirroredTail()
	}
	g.moveClients()
	return true
}

// unsavedHistory bounds the transaction history that a crash loses. A node saves it every ten seconds.
const unsavedHistory = 15 * time.Second

const (
	limited          = "limited by "
	recreatedAtKafka = "a topic was recreated at Kafka"
)

// unmirroredTail writes to the old source after the standby has lost contact with it.
func (g *generator) unmirroredTail() {
	g.add(func(r *run) { r.cover("event: unmirrored tail") }, "Kafka accepts writes that are never mirrored")
	g.nested(func() {
		g.records()
		g.some(0, 3, writes)
	})
}

func (g *generator) moveClients() {
	clear(g.open)
	maps.Copy(g.topics, g.kept)
	clear(g.kept)
	g.add(func(r *run) {
		r.target = r.tidemark
		var loads []load
		for name, t := range r.target.ledger {
			for n := range t.Partitions {
				loads = append(loads, load{topic: short(name), partition: int32(n), count: 1, keys: rollKey, distinct: 1})
			}
		}
		r.write(r.target, producerID{library: franzGo}, loads...)
	}, "clients move to Tidemark and write to every partition")
}

func (r *run) failOver(d disaster, check checkResult) {
	before := r.standbyLedger()
	r.coverIf(len(r.source.open) > 0, "transaction: open at a failover")
	if d.comesBack == original {
		r.disconnect()
	} else {
		r.source, r.sourceRole = r.comeBackEmpty(d.comesBack), d.comesBack
	}
	if d.restart {
		before.ForgetTransactionsSince(time.Now().Add(-unsavedHistory))
		r.node.End(syscall.SIGKILL)
		r.startNode()
	}
	ends, unchecked := r.previewFailover(before)
	if len(unchecked) > 0 && !d.racing {
		r.t.Fatalf("%v may have missed tombstones, although check passed and nothing was written since", unchecked)
	}
	args := []string{"--yes", "--no-consistent"}
	if d.consistent {
		if point := r.previewConsistent(d, check); point != nil {
			ends, args = point, []string{"--yes", "--consistent"}
		} else {
			d.consistent = false
		}
	}
	r.promoteKept()
	var status mirrorStatus
	mayLag := d.racing
	for _, kind := range lagKinds {
		mayLag = mayLag || r.history[limited+kind.name]
	}
	if mayLag || d.restart { // otherwise the failover must not ask
		args = append(args, "--groups-ahead", "skip") // the ledger expects the offsets that were mirrored
	}
	mayLose := mayLag || !d.consistent && r.covered[transactionWithOffsets] || len(unchecked) > 0
	mayLose = mayLose || d.comesBack != original && r.history[recreatedAtKafka] // the recreation may have been part of the disaster
	if err := r.mirror(&status, "failover", args...).errUnlessLoss(mayLose); err != nil {
		r.t.Fatalf("the failover fails, although check passed and the preview named no obstacle: %v", err)
	}
	for _, p := range status.Partitions {
		r.checkRecoveryPoint(before, p, ends[p.Topic][p.Partition], p.Promotion.At)
	}
	r.promoted(before, ends, d.consistent, unchecked)
	r.coverIf(!d.consistent, "failover: plain")
	r.coverIf(d.consistent, "failover: consistent")
	for _, kind := range lagKinds {
		if r.history[limited+kind.name] {
			kind.limit(r, 0)
			delete(r.history, limited+kind.name)
		}
	}
}

// promoteKept names the deleted topics, which the ledger goes on using. The twin's scenarios have them left out.
func (r *run) promoteKept() {
	for _, topic := range slices.Sorted(maps.Keys(r.kept)) {
		r.must(r.mirror(nil, "failover", "--topic", topic, "--no-consistent", "--groups-ahead", "skip", "--yes").errUnlessLoss(true))
	}
}

// errUnlessLoss is err, except for a failover that has reported an expected loss beyond the source's tail.
func (o output) errUnlessLoss(isExpected bool) error {
	if isExpected && o.code == 3 {
		return nil
	}
	return o.err()
}

// checkRecoveryPoint compares MAX-LOST-MS with the ledger. at is no later than the time from which it counts back.
func (r *run) checkRecoveryPoint(l judge.Ledger, p partitionStatus, end, at int64) {
	t := l[p.Topic]
	if t == nil || !p.Loss.Known || p.Loss.Ms < 0 {
		return
	}
	if err := t.Partitions[p.Partition].CheckRecoveryPoint(end, time.UnixMilli(at-p.Loss.Ms)); err != nil {
		r.t.Fatalf("WRONG: MAX-LOST-MS of %s-%d is %d: %v", p.Topic, p.Partition, p.Loss.Ms, err)
	}
}

// previewFailover returns the offsets at which a plain failover says that it would promote, and the topics
// that it says may have missed what compaction removed. It waits until the standby has noticed the
// loss of its source, so that the offsets are final.
func (r *run) previewFailover(l judge.Ledger) (ends judge.Ends, unchecked []string) {
	r.poll("the standby notices that the source is lost", func() error {
		var status mirrorStatus
		asked := time.Now().UnixMilli()
		err := r.mirror(&status, "failover", "--no-consistent", "--dry-run").err()
		ends, unchecked = judge.Ends{}, nil
		for _, p := range status.Partitions {
			r.checkRecoveryPoint(l, p, p.End, asked)
			if ends.Set(p.Topic, p.Partition, p.End); p.Loss.Unchecked {
				unchecked = append(unchecked, p.Topic)
			}
			if t := l[p.Topic]; t != nil && p.End != t.Partitions[p.Partition].End {
				err = cmp.Or(err, errorUnless(p.End >= 0 && strings.HasPrefix(p.Reason, "SOURCE_") && !strings.HasPrefix(p.Reason, "SOURCE_THROTTLED"), "%+v", p))
			}
		}
		return err
	})
	return ends, unchecked
}

// previewConsistent returns the consistent point, or nil if the preview rejects a consistent
// failover for a documented cause. After a check that passed, only later events can be one.
func (r *run) previewConsistent(d disaster, check checkResult) judge.Ends {
	var preview struct {
		Partitions []struct {
			Topic, Refused, PlanWhy string
			Partition               int32
			CutAt                   int64
		}
	}
	r.coverIf(r.history[markersExpired], "combination: consistent failover after markers expired")
	out, ends := r.mirror(&preview, "failover", "--consistent", "--dry-run"), judge.Ends{}
	var obstacles []byte
	if out.code != 0 {
		obstacles = []byte(out.err().Error())
	}
	for _, p := range preview.Partitions {
		ends.Set(p.Topic, p.Partition, p.CutAt)
		obstacles = append(obstacles, p.Refused+p.PlanWhy...)
	}
	if len(obstacles) == 0 {
		return ends
	}
	warned := slices.ContainsFunc(check.Items, func(n note) bool { return n.Area == "exactly-once" && n.Level != "pass" })
	named := bytes.Contains(obstacles, []byte("TRANSACTIONS_UNKNOWN")) || bytes.Contains(obstacles, []byte("CUT_BELOW_COMPACTION"))
	if !named || !(d.racing || d.restart || warned) {
		r.t.Fatalf("a consistent failover is impossible, although check passed: %s", obstacles)
	}
	r.cover("announced: no consistent point")
	return nil
}

// promoted checks Tidemark after it has become writable at the given ends. If a topic that was
// announced as unchecked has deleted keys or aborted records, the scenario ends there.
func (r *run) promoted(before judge.Ledger, ends judge.Ends, consistent bool, unchecked []string) {
	const when = "after the promotion"
	after, err := before.FailOver(ends, consistent)
	if err != nil {
		r.t.Fatalf("WRONG %s: %v", when, err)
	}
	r.tidemark.ledger, r.following, r.kept = after, false, judge.Ledger{}
	if r.diverges() {
		for name, t := range after { // the standby's own settings now apply in full
			r.awaitSettings(r.tidemark, name, t.CheckSettings)
		}
	}
	certain := maps.Clone(after)
	for _, topic := range unchecked {
		certain[topic] = after[topic].Unchecked()
	}
	r.check(r.tidemark, certain, when)
	r.coverShareGroup(after, "", shareFailover)
	r.verify(r.tidemark, when, func() error { return r.compareAccess(r.tidemark) })
	if len(unchecked) > 0 {
		r.cover("announced: unchecked log")
		r.blocked = r.tidemark.client.Check(r.ctx, after) != nil
	}
}

func (g *generator) switchover() bool {
	fence := g.percent(50)
	if g.percent(40) {
		g.cleanUp()
	}
	g.add(func(r *run) { r.confirmStandby() }, "mirror check passes")
	g.some(0, 3, writes)
	g.endAllTransactions()
	g.add(func(r *run) { r.switchOver(fence) }, "switchover with fence-acl=%t", fence)
	g.moveClients()
	return true
}

// requireFenced lets a super user's producer that nobody has stopped write to the old primary.
func (r *run) requireFenced(topics []string) {
	stray, err := kgo.NewClient(clientOptions(r.source.addr, admin)...)
	r.must(err)
	defer stray.Close()
	for _, topic := range topics {
		err := stray.ProduceSync(r.ctx, &kgo.Record{Topic: topic, Key: []byte("k")}).FirstErr()
		if !errors.Is(err, kerr.MessageTooLarge) {
			r.t.Fatalf("WRONG after the switchover: a write to %s at Kafka has the outcome %v", topic, err)
		}
	}
}

// switchOver must lose nothing, including what was written since the last check.
func (r *run) switchOver(fence bool) {
	operator := "--admin-config=" + r.properties(r.name(operatorUser))
	args := []string{"--yes", "--settle", "500ms", operator}
	if fence {
		args = append(args, "--fence-acl")
	}
	r.promoteKept()
	out := r.mirror(nil, "switchover", args...)
	if out.code != 0 && bytes.Contains(out.stderr, []byte("SOURCE_GAP")) {
		r.awaitReady()
		out = r.mirror(nil, "switchover", args...)
	}
	if err := out.err(); err != nil {
		r.t.Fatalf("the switchover fails, although check passed: %v", err)
	}
	if !fence && len(r.source.ledger) > 0 { // the ledger has Kafka's settings without the size limit
		r.requireFenced(r.source.ledger.Names())
		r.must(r.mirror(nil, "unfence", "--yes", operator).err())
	}
	before, ends := r.standbyLedger(), judge.Ends{}
	before.Confirm(time.Now())
	for name, t := range before {
		for n, p := range t.Partitions {
			ends.Set(name, int32(n), p.End)
		}
	}
	r.promoted(before, ends, false, nil)
	r.cover("failover: switchover")
}
