package driving

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// Tails reads the ledger's entries of the topics that a return delivers. open are in the order of their replay, and
// delivered names the topics that have others.
type Tails func(ctx context.Context, rec *meta.MirrorRecord) (open []status.SavedTail, delivered []string, err error)

var errDelivering = errors.New("the unmirrored records are being delivered here")

func (d *returnDriver) needsDelivery() bool {
	return !d.Ret.Delivered && slices.ContainsFunc(d.Ret.Topics, func(t meta.ReturnTopic) bool { return t.Deliver })
}

// deliver writes Kafka's tails to the local topics. Only an append leaves them at Kafka too.
func (d *returnDriver) deliver(ctx context.Context) error {
	open, _, err := d.Tails(ctx, d.Mirror)
	if err != nil {
		return err
	}
	d.Progress.Wait(errDelivering, false)
	parts := d.partsWith(open)
	if err := d.addKafkaRetention(ctx, parts); err != nil {
		return err
	}
	var results []tasks.Result
	if slices.ContainsFunc(parts, d.lacksRetention) { // all wait, because a transaction can span any of them
		for _, p := range parts {
			results = append(results, tasks.Result{TopicPartition: p.TopicPartition, Undelivered: whyRetentionUnknown})
		}
	} else {
		results, err = d.deliverAlone(ctx, parts)
	}
	if err != nil {
		return err
	}
	_, delivered, err := d.Tails(ctx, d.Mirror)
	if err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		r.Delivered = true
		recordDelivery(r, results, delivered)
	})
}

const whyRetentionUnknown = "Kafka's default retention might delete them at once, and is hidden without DescribeConfigs on the cluster"

// lacksRetention reports whether a part's retention.ms after the return is unknown.
func (d *returnDriver) lacksRetention(p tasks.Part) bool {
	return p.KafkaRetention == 0 && writeback.Values(d.Ret.Topic(p.Topic).Settings, writeback.After)[writeback.RetentionMs] == nil
}

// defaultRetention returns "" if Kafka hides it. A topic shows it only if the brokers set it in milliseconds.
func (d *returnDriver) defaultRetention(ctx context.Context, topic string) (string, error) {
	shown, err := d.Kafka.DefaultRetention(ctx, topic)
	if err != nil || shown != 0 {
		return strconv.FormatInt(int64(shown), 10), err
	}
	cluster, err := d.Kafka.Metadata(ctx, []string{})
	if err != nil {
		return "", err
	}
	var brokers []types.BrokerID
	for _, b := range cluster.Brokers {
		brokers = append(brokers, b.ID)
	}
	values, err := inherit.Read(ctx, d.Kafka, brokers)
	if err != nil && source.CodeOf(err) == source.CodeNone {
		return "", err
	}
	return values.TopicDefaults()[writeback.RetentionMs], nil
}

// addKafkaRetention sets the parts' KafkaRetention. It stays 0 for a default that Kafka does not show.
func (d *returnDriver) addKafkaRetention(ctx context.Context, parts []tasks.Part) error {
	if len(parts) == 0 {
		return nil
	}
	present, err := kafkaadmin.Describe(ctx, d.Kafka, tasks.TopicsOf(parts))
	if err != nil {
		return err
	}
	fallback, err := d.defaultRetention(ctx, parts[0].Topic)
	if err != nil {
		return err
	}
	const key = writeback.RetentionMs
	for i, p := range parts {
		at := present[p.Topic]
		own := at.Set[key]
		if _, isTemporary := writeback.Values(d.Ret.Topic(p.Topic).Settings, writeback.After)[key]; isTemporary {
			own = ""
		}
		retention, _ := strconv.ParseInt(cmp.Or(own, at.Inherited[key], fallback), 10, 64)
		parts[i].KafkaRetention = types.Millis(retention)
	}
	return nil
}

// deliverAlone writes the parts that stand alone. Schemas come first, because any record may refer to one. A transaction
// can span any partitions, so those with transactions are delivered only if all of them can be.
func (d *returnDriver) deliverAlone(ctx context.Context, parts []tasks.Part) ([]tasks.Result, error) {
	var toProbe, schemas, others []tasks.Part
	for _, p := range parts {
		p.Probe = true
		if p.Topic != writeback.SchemasTopic {
			toProbe = append(toProbe, p)
		}
	}
	probed, err := d.Run(ctx, tasks.Deliver, toProbe)
	if err != nil {
		return nil, err
	}
	hasSchemas := map[string]bool{writeback.SchemasTopic: true}
	for _, r := range probed.Results {
		hasSchemas[r.Topic] = r.HasSchemas
	}
	probed.Results = slices.DeleteFunc(probed.Results, func(r tasks.Result) bool { return r.HasSchemas })
	for _, p := range parts {
		if hasSchemas[p.Topic] {
			schemas = append(schemas, p)
		} else {
			others = append(others, p)
		}
	}
	results, err := d.write(ctx, schemas)
	if err != nil || slices.ContainsFunc(results, func(r tasks.Result) bool { return r.Undelivered != "" }) {
		return results, err
	}
	maySplit := slices.ContainsFunc(probed.Results, func(r tasks.Result) bool {
		return r.Probe.HasTransactions && r.Probe.IsAtRisk
	})
	isOvertaken := slices.ContainsFunc(probed.Results, func(r tasks.Result) bool { return r.Probe.IsOvertaken })
	isLeft := map[types.TopicPartition]bool{}
	for _, r := range probed.Results {
		switch {
		case !r.Probe.HasTransactions:
			continue
		case isOvertaken:
			r.Undelivered, r.Probe.IsOvertaken = "a part of their transactions may be older than a record with the same key", true
		case maySplit:
			r.Undelivered = "a part of their transactions may be unfinished, unreadable, keyless, too large or too old"
		default:
			continue
		}
		results = append(results, r)
		isLeft[r.TopicPartition] = true
	}
	others = slices.DeleteFunc(others, func(p tasks.Part) bool { return isLeft[p.TopicPartition] })
	written, err := d.write(ctx, others)
	return append(results, written...), err
}

// write delivers parts, makes them durable and marks their entries.
func (d *returnDriver) write(ctx context.Context, parts []tasks.Part) ([]tasks.Result, error) {
	if len(parts) == 0 {
		return nil, nil
	}
	written, err := d.Run(ctx, tasks.Deliver, parts)
	if err != nil {
		return nil, err
	}
	followers, holders := d.replicasOf(written)
	if _, err := d.Run(ctx, tasks.Deliver, followers); err != nil { // whichever is elected must have the records on its disk
		return nil, err
	}
	// One mark closes an entry, and the other holders follow the ledger. Without any, the status offers its replay.
	_, _ = d.Run(ctx, tasks.Deliver, holders)
	return written.Results, nil
}

// partsWith returns a part for each partition of sorted tails.
func (d *returnDriver) partsWith(tails []status.SavedTail) (parts []tasks.Part) {
	for _, t := range tails {
		next := tasks.Part{ID: d.Ret.Topic(t.Topic).ID}
		next.Topic, next.Partition = t.Topic, t.Partition
		if len(parts) == 0 || parts[len(parts)-1].TopicPartition != next.TopicPartition {
			parts = append(parts, next)
		}
		last := &parts[len(parts)-1]
		last.Entries = append(last.Entries, t.Entry)
	}
	return parts
}

// replicasOf returns the parts with which the followers of delivered partitions sync their logs, and those with which all
// their replicas mark the entries.
func (d *returnDriver) replicasOf(written tasks.Report) (followers, holders []tasks.Part) {
	image := d.Env.Node.Image()
	for _, r := range written.Results {
		if len(r.Delivered) == 0 {
			continue
		}
		leader := tasks.Part{TopicPartition: r.TopicPartition, ID: d.Ret.Topic(r.Topic).ID}
		rec, _ := image.Partition(leader.ID, leader.Partition)
		live, _ := tasks.Followers(image, leader)
		for _, p := range append(live, leader) {
			if p.Follower != nil && rec.InISR(*p.Follower) {
				followers = append(followers, p)
			}
			p.Delivered = r.Delivered
			holders = append(holders, p)
		}
	}
	return followers, holders
}

var noteExpiresEarly = note.Plain("Delivered records keep their timestamps, so Kafka can delete them after half of " +
	"retention.ms. Start the stopped consumers before then, of")

func recordDelivery(r *meta.Return, results []tasks.Result, delivered []string) {
	var left note.List
	var expiring []string
	for _, result := range results {
		if result.ExpiresEarly {
			expiring = append(expiring, result.TopicPartition.String())
		}
		if result.Undelivered == "" {
			continue
		}
		why := note.Plain("The return has left unmirrored records in the vault (%s), of", phrase.Brief(result.Undelivered))
		left.AddFor(why, result.TopicPartition.String())
		delivered = slices.DeleteFunc(delivered, func(topic string) bool { return topic == result.Topic })
		if result.NeedsReview {
			withholdForSchemas(r)
		}
		if result.Probe.IsOvertaken {
			withhold(r.Topic(result.Topic), returnapi.WaitsTransaction)
		}
	}
	r.Notes = append(r.Notes, findings.FirstLines(left.Messages(), "It has done so for %d more reasons.")...)
	r.Notes = append(r.Notes, noteExpiresEarly.Naming(expiring...)...)
	if len(delivered) > 0 {
		findings.Record(r, findings.Delivered,
			"Delivered Kafka's unmirrored records of "+phrase.Names(delivered)+", after the newer ones.")
	}
}

// withholdForSchemas leaves all tails to a review, because a registry has written here since the plan.
func withholdForSchemas(r *meta.Return) {
	for i := range r.Topics {
		withhold(&r.Topics[i], returnapi.WaitsSchemas)
	}
}

// withhold leaves a topic's tail to a review, if it has one.
func withhold(t *meta.ReturnTopic, reason string) {
	if t.Replay != nil {
		withheld := *t.Replay
		withheld.Scope = meta.ReplayReview
		t.Replay = &withheld
		t.Waits = returnapi.FurtherReason(t.Waits, reason)
	}
}
