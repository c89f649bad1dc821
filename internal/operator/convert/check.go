package convert

import (
	"fmt"
	"maps"
	"net"
	"slices"

	"tidemark/internal/broker/listeners"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/expiry"
	"tidemark/internal/operator/convert/kafkaconfig"
	"tidemark/internal/operator/convert/statetopics"
)

// named collects the names that each finding applies to.
type named map[string][]string

func (n named) add(finding string, names ...string) {
	if len(names) > 0 {
		n[finding] = append(n[finding], names...)
	}
}

func (n named) sentences(prefix string) (all []string) {
	for _, finding := range slices.Sorted(maps.Keys(n)) {
		all = append(all, prefix+finding+": "+phrase.Names(n[finding]))
	}
	return all
}

func (j *job) nodePrefix() string { return fmt.Sprintf("node %d: ", j.broker.NodeID()) }

// check finds all that would not convert exactly, while the broker runs.
func (j *job) check() (*Findings, error) {
	f := &Findings{Problems: append(j.metadataFaults(), j.retryFaults()...), Notes: j.notes()}
	_, faults := j.properties()
	for _, fault := range slices.Concat(faults, j.dirs.check(j.replicas), j.busyPorts()) {
		f.Problems = append(f.Problems, j.nodePrefix()+fault)
	}
	waiting := named{}
	for _, r := range j.replicas {
		_, err := r.partition.LeaderEpoch()
		switch {
		case r.record.Leader == types.NoBroker || j.leads(r) && err != nil:
			waiting.add("partitions are not being served", r.name.String())
		case j.leads(r) && len(r.record.ISR) < len(r.record.Replicas):
			waiting.add("replicas are not in sync", r.name.String())
		}
	}
	if j.request.Drill == "" {
		if err := j.checkPositions(f, waiting); err != nil {
			return nil, err
		}
	}
	f.Waiting = append(waiting.sentences(j.nodePrefix()), j.replicaFaults()...)
	return f, nil
}

// metadataFaults are the same on every node. Like replicaFaults, they are looked for again once writes have stopped.
func (j *job) metadataFaults() []string {
	faults, l := named{}, j.layout
	for fault := range l.image.Faults() {
		faults.add("metadata cannot be read", fault.Key)
	}
	for name, t := range l.topics {
		for _, fault := range kafkaconfig.Rejected(t.configs) {
			faults.add(fault+"; change it for these topics", name)
		}
		if name == statetopics.ShareState || name == "__cluster_metadata" {
			faults.add("Kafka needs the names of these topics for itself; delete them", name)
		}
		for n := range t.replicas {
			rec, _ := l.image.Partition(t.id, int32(n))
			if fault := partitionFault(rec); fault != "" {
				faults.add(fault, name)
			}
		}
	}
	for _, node := range append([]types.BrokerID{types.NoBroker}, l.nodes...) {
		faults.add("dynamic broker configs must change", kafkaconfig.Rejected(l.brokerConfigs(node))...)
	}
	if j.request.Drill == "" {
		addOperations(faults, l.image, j.broker.Config().Security.Authorizes())
	}
	return faults.sentences("")
}

func partitionFault(rec *meta.PartitionRecord) string {
	switch {
	case rec.Fence != nil:
		return "a switchover has fenced these topics, so this cluster is not their primary"
	case !rec.Writable:
		return "these topics are read-only mirrors; fail over, switch over, or delete them"
	case len(rec.Adding)+len(rec.Removing) > 0:
		return "these topics are being reassigned; wait for the end, or cancel it"
	}
	return ""
}

// addOperations adds what is under way in the cluster, and what Kafka could not continue.
func addOperations(faults named, image *meta.Image, authorizes bool) {
	for m := range image.Mirrors() {
		switch {
		case m.Record.WithFollower().Return.Active() || m.Record.SourceRestore.Active():
			faults.add("a return or a restore at the source is under way; finish or abort it", m.ID)
		case m.Record.Want == meta.WantRunning || m.Record.Want == meta.WantPaused:
			faults.add("these mirrors have not failed over", m.ID)
		}
	}
	for d := range image.Drills() {
		switch {
		case d.Record.IsRestore() && d.Record.State == meta.DrillMaking:
			faults.add("a restore or a rebuild is under way; wait for its end", d.ID)
		case !d.Record.IsRestore() && d.Record.State != meta.DrillDropping:
			faults.add("drills have the ACLs of other names, which Kafka cannot; run `tidemark mirror drill delete`", d.ID)
		case authorizes && d.Record.State == meta.DrillReady:
			for t := range image.DrillTopics(d.Record.Mark()) {
				faults.add("restored copies have the ACLs of their originals, which Kafka cannot; discard them",
					t.Record.Name)
			}
		}
	}
}

// replicaFaults are those of this node's logs. Each can pass by itself.
func (j *job) replicaFaults() []string {
	faults := named{}
	faults.add("replicas are offline", j.missing...)
	for _, r := range j.replicas {
		if len(r.log.Damage()) > 0 {
			faults.add("logs lack damaged records, which Kafka would skip without notice", r.name.String())
		}
		if r.log.Unchecked() {
			faults.add("logs have compaction gaps that are not yet compared with the leader's", r.name.String())
		}
		for _, open := range r.log.OpenTransactions() {
			if j.request.Drill != "" || adoption.IsForeign(j.layout.image, open.ProducerID) {
				faults.add("transactions are open that Kafka could not continue; let them end", r.name.String())
			}
		}
	}
	return faults.sentences(j.nodePrefix())
}

// busyPorts tries the addresses that only Kafka will bind.
func (j *job) busyPorts() (faults []string) {
	own := j.network.Added
	if j.request.Drill != "" {
		own = slices.Concat(own, j.network.Bound)
	}
	for _, l := range own {
		if err := tryPort(l.Addr()); err != nil {
			faults = append(faults, fmt.Sprintf("Kafka could not listen (%v); choose others with --ports", err))
		}
	}
	return faults
}

func tryPort(address string) error {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return ln.Close()
}

// checkPositions looks at the groups' offsets in promoted partitions, and at the records that an outage has kept there.
func (j *job) checkPositions(f *Findings, waiting named) error {
	image := j.layout.image
	f.Positions, f.Expiring = map[string]types.Offset{}, map[string]types.Offset{}
	promotion := func(tp types.TopicPartition, position types.Offset) *meta.PromotionRecord {
		t := j.layout.topics[tp.Topic]
		if t == nil {
			return nil
		}
		rec, _ := image.Partition(t.id, tp.Partition)
		made := rec.LastPromotion()
		if lowest, seen := f.Positions[tp.String()]; made != nil && position >= 0 && (!seen || position < lowest) {
			f.Positions[tp.String()] = position
		}
		return made
	}
	err := j.readLedGroups(func(_ int32, state statetopics.State) {
		for _, p := range state.Shares {
			promotion(types.TopicPartition{Topic: p.Topic, Partition: p.Partition}, p.Start)
		}
		for _, r := range state.Offsets {
			v := r.Value
			made := promotion(r.TopicPartition, v.Offset)
			if made == nil {
				continue
			}
			behind := v.Offset < min(v.Awaited, made.LogEnd)
			ahead := v.Offset > made.LogEnd && v.CommittedAt <= made.At && v.LeaderEpoch < made.PromotedEpoch
			if behind || ahead {
				waiting.add("a failover has not adjusted the offsets of these groups; repeat it, or reset them", r.Group)
			}
		}
	})
	for _, r := range j.replicas {
		if err == nil && j.leads(r) && len(r.record.Promotions) > 0 {
			err = j.noteExpiring(f, r)
		}
	}
	return err
}

// noteExpiring compares retention here, which does not count the source's outage, with Kafka's.
func (j *job) noteExpiring(f *Findings, r *replica) error {
	outage, limits := expiry.Outage(r.record), j.broker.Config().Topic(j.layout.topics[r.name.Topic].configs)
	oldest := j.broker.Now() - limits.RetentionMs
	if !limits.Delete || limits.RetentionMs < 0 || outage.To <= max(oldest, outage.From) {
		return nil
	}
	end := r.log.View().LogEnd
	here, found, err := r.log.OffsetForTimestamp(max(oldest-(outage.To-outage.From), 0), end)
	if err != nil || !found || here.Timestamp >= oldest {
		return err
	}
	there, found, err := r.log.OffsetForTimestamp(oldest, end)
	f.Expiring[r.name.String()] = end
	if found {
		f.Expiring[r.name.String()] = there.Offset
	}
	return err
}

// notes say what the operator may not expect of an exact conversion.
func (j *job) notes() []string {
	notes, image, cfg := named{}, j.layout.image, j.broker.Config()
	for name, t := range j.layout.topics {
		entry, _ := image.Topic(t.id)
		for key, atSource := range entry.Record.SourceRetention {
			if cfg.TopicText(t.configs, key) != atSource {
				notes.add("Kafka keeps the retention that applies here, which is not the source's, and is unlimited after a "+
					"rebuild until `archive rebuild --restore-retention`", name)
			}
		}
	}
	for m := range image.Mirrors() {
		if j.request.Drill == "" && m.Record.Want == meta.WantStopped {
			notes.add("Transactional producers that have not yet moved here must be restarted, "+
				"and nothing can return to the source of", m.ID)
		}
	}
	for _, node := range append([]types.BrokerID{types.NoBroker}, j.layout.nodes...) {
		notes.add("If you delete the last of a broker's dynamic configs in Kafka's first hour, a restart in that hour brings it back",
			slices.Sorted(maps.Keys(j.layout.brokerConfigs(node)))...)
	}
	for _, l := range cfg.Listeners {
		if slices.Contains(cfg.Mechanisms(l.Name), "OAUTHBEARER") {
			notes.add("Kafka needs -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls with the URLs of these listeners", l.Name)
		}
	}
	if between := listeners.InterBroker(cfg); len(j.members) > 1 && cfg.HasSASL(between) && !cfg.HasTLS(between) {
		notes.add("Kafka's controllers will exchange a super user's password in clear text, because this listener has no TLS", between)
	}
	segments := 0
	for _, r := range j.replicas {
		segments += r.log.View().Segments
	}
	for _, shortfall := range systemLimits().shortfalls(segments) {
		notes.add(shortfall, fmt.Sprint("node ", cfg.NodeID))
	}
	if j.request.Drill == "" {
		j.noteVault(notes)
	}
	return notes.sentences("")
}

// noteVault names the entries that still matter. The others are copies, or records that the operator has chosen to remove.
func (j *job) noteVault(notes named) {
	const owed = "These vault entries may have the only copy of their records, so replay or export them first"
	name := func(id, topic string) string { return id + " of " + topic }
	for e := range j.layout.image.Ledger() {
		if e.Record.IsOpen() && len(e.Record.Holders) > 0 {
			notes.add(owed, name(e.ID, e.Record.Topic))
		}
	}
	entries, _ := j.broker.Vault().List() // it lists what is in memory
	for _, e := range entries {
		if _, isInLedger := j.layout.image.LedgerEntry(e.ID); !isInLedger && e.IsProtected() {
			notes.add(owed, name(e.ID, e.Topic))
		}
	}
	if len(entries) > 0 {
		notes.add("The vault's entries cannot be replayed afterwards", fmt.Sprint("node ", j.broker.NodeID()))
	}
}
