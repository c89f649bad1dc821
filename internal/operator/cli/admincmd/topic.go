package admincmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/phrase"
	"tidemark/internal/operator/cli/cmdenv"
)

// TopicCmd is `tidemark topic …`.
type TopicCmd struct {
	Create   topicCreateCmd   `cmd:"" help:"Create a topic."`
	List     topicListCmd     `cmd:"" help:"List topics."`
	Describe topicDescribeCmd `cmd:"" help:"Show a topic's partitions and settings."`
	Alter    topicAlterCmd    `cmd:"" help:"Change a topic's settings, or add partitions."`
	Delete   topicDeleteCmd   `cmd:"" help:"Delete a topic with all its records."`
}

type topicCreateCmd struct {
	cmdenv.Target
	Name        string            `arg:"" help:"The topic's name."`
	Partitions  int32             `short:"p" help:"Number of partitions; -1 for the broker's default." default:"-1"`
	Replication int16             `short:"r" help:"Replication factor; -1: the broker's default." default:"-1"`
	Config      map[string]string `short:"c" help:"A topic setting; repeatable." placeholder:"KEY=VALUE" mapsep:"none"`
}

func (c *topicCreateCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	adm, closeClient, err := c.Admin()
	if err != nil {
		return err
	}
	defer closeClient()
	configs := map[string]*string{}
	for k, v := range c.Config {
		configs[k] = &v
	}
	resp, err := adm.CreateTopic(ctx, c.Partitions, c.Replication, configs, c.Name)
	if err != nil {
		return c.Reach(kafkaError(err, resp.ErrMessage))
	}
	partitions := resp.NumPartitions
	if partitions < 0 { // old brokers omit it, as do new ones for a user without DescribeConfigs
		partitions = c.Partitions
	}
	if partitions < 0 {
		fmt.Fprintf(s.Out, "created %s with the broker's default number of partitions\n", c.Name)
		return nil
	}
	fmt.Fprintf(s.Out, "created %s with %s\n", c.Name, phrase.Count(int(partitions), "partition"))
	return nil
}

// kafkaError adds the broker's own sentence to an error code.
func kafkaError(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	if errors.Is(err, kerr.InvalidPartitions) { // its stock description says "below 1"
		return fmt.Errorf("%s: %s", kerr.InvalidPartitions.Message, message)
	}
	return fmt.Errorf("%w: %s", err, message)
}

// topicRow is one topic as `topic list` prints it.
type topicRow struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Internal   bool   `json:"internal"`
}

type topicListCmd struct {
	cmdenv.Target
}

func (c *topicListCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	adm, closeClient, err := c.Admin()
	if err != nil {
		return err
	}
	defer closeClient()
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return c.Reach(err)
	}
	rows := []topicRow{}
	for _, t := range topics.Sorted() {
		rows = append(rows, topicRow{Name: t.Topic, ID: t.ID.String(), Partitions: len(t.Partitions), Internal: t.IsInternal})
	}
	return c.Print(s.Out, rows, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"TOPIC", "PARTITIONS", "ID", "INTERNAL"}, WideFrom: 2}
		for _, r := range rows {
			out.Rows = append(out.Rows, []string{r.Name, fmt.Sprint(r.Partitions), r.ID, fmt.Sprint(r.Internal)})
		}
		return out
	})
}

// topicDescription is `topic describe`'s answer.
type topicDescription struct {
	Name       string                 `json:"name"`
	ID         string                 `json:"id"`
	Partitions []partitionDescription `json:"partitions"`
	Configs    map[string]string      `json:"configs"`

	overridden []string // keys set on the topic itself
}

type partitionDescription struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"`
	LeaderEpoch int32   `json:"leaderEpoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Start       int64   `json:"start"`
	End         int64   `json:"end"`
}

type topicDescribeCmd struct {
	cmdenv.Target
	Name string `arg:"" help:"The topic's name."`
}

func (c *topicDescribeCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	adm, closeClient, err := c.Admin()
	if err != nil {
		return err
	}
	defer closeClient()
	d, err := c.describeTopic(ctx, adm, c.Name)
	if err != nil {
		return c.Reach(err)
	}
	if slices.ContainsFunc(d.Partitions, func(p partitionDescription) bool { return p.Leader < 0 }) {
		fmt.Fprintf(s.Err, "Partitions with leader -1 are offline and their offsets are unknown; `tidemark cluster elect --topic=%s --dry-run` shows why.\n", d.Name)
	}
	err = c.Print(s.Out, d, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"PARTITION", "LEADER", "EPOCH", "START", "END", "REPLICAS", "ISR"}}
		for _, p := range d.Partitions {
			out.Rows = append(out.Rows, []string{fmt.Sprint(p.Partition), fmt.Sprint(p.Leader), fmt.Sprint(p.LeaderEpoch),
				fmt.Sprint(p.Start), fmt.Sprint(p.End), fmt.Sprint(p.Replicas), fmt.Sprint(p.ISR)})
		}
		return out
	})
	if err != nil || c.Output != "table" && c.Output != "wide" {
		return err
	}
	return d.printSettings(s, c.Output == "wide")
}

// printSettings lists the topic's own settings, or all of them.
func (d *topicDescription) printSettings(s cmdenv.Streams, all bool) error {
	out := cmdenv.Table{Columns: []string{"SETTING", "VALUE"}}
	for _, key := range slices.Sorted(maps.Keys(d.Configs)) {
		if all || slices.Contains(d.overridden, key) {
			out.Rows = append(out.Rows, []string{key, cmdenv.OrDash(d.Configs[key])})
		}
	}
	if len(out.Rows) == 0 {
		fmt.Fprintln(s.Err, "No settings of its own are visible; -o wide lists the defaults.")
		return nil
	}
	fmt.Fprintln(s.Out)
	return out.Write(s.Out, all)
}

func (c *topicDescribeCmd) describeTopic(ctx context.Context, adm *kadm.Client, name string) (*topicDescription, error) {
	topics, err := adm.ListTopics(ctx, name)
	if err != nil {
		return nil, err
	}
	t := topics[name]
	if t.Err != nil {
		return nil, fmt.Errorf("topic %s: %w", name, t.Err)
	}
	starts, err := c.listOffsets(ctx, adm, t, (*kadm.Client).ListStartOffsets)
	if err != nil {
		return nil, err
	}
	ends, err := c.listOffsets(ctx, adm, t, (*kadm.Client).ListEndOffsets)
	if err != nil {
		return nil, err
	}
	d := &topicDescription{Name: name, ID: t.ID.String(), Configs: map[string]string{}}
	for _, p := range t.Partitions.Sorted() {
		d.Partitions = append(d.Partitions, partitionDescription{Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: p.Replicas, ISR: p.ISR, Start: offsetOrUnknown(starts, p), End: offsetOrUnknown(ends, p)})
	}
	configs, err := adm.DescribeTopicConfigs(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, rc := range configs {
		for _, kv := range rc.Configs {
			if kv.Value != nil {
				d.Configs[kv.Key] = *kv.Value
			}
			if kv.Source.String() == "DYNAMIC_TOPIC_CONFIG" {
				d.overridden = append(d.overridden, kv.Key)
			}
		}
	}
	return d, nil
}

// listOffsets lists a topic's offsets without waiting for its leaderless partitions.
func (c *topicDescribeCmd) listOffsets(ctx context.Context, adm *kadm.Client, t kadm.TopicDetail,
	list func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)) (kadm.ListedOffsets, error) {
	partitions := t.Partitions.Sorted()
	if !slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return p.Leader < 0 }) {
		return list(adm, ctx, t.Topic)
	}
	once, closeClient, err := c.Admin(kgo.RequestRetries(0))
	if err != nil {
		return nil, err
	}
	defer closeClient()
	offsets, err := list(once, ctx, t.Topic)
	if slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return p.Leader >= 0 && offsetOrUnknown(offsets, p) < 0 }) {
		return offsets, err
	}
	return offsets, nil
}

func offsetOrUnknown(offsets kadm.ListedOffsets, p kadm.PartitionDetail) int64 {
	if o, ok := offsets.Lookup(p.Topic, p.Partition); ok && o.Err == nil {
		return o.Offset
	}
	return -1
}

type topicAlterCmd struct {
	cmdenv.Target
	Name       string            `arg:"" help:"The topic's name."`
	Partitions int32             `short:"p" help:"New number of partitions; it can only increase."`
	Config     map[string]string `short:"c" help:"Set a topic setting; repeatable." placeholder:"KEY=VALUE" mapsep:"none"`
	Unset      []string          `help:"Reset a topic setting to its default; repeatable." placeholder:"KEY"`
}

func (c *topicAlterCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if c.Partitions == 0 && len(c.Config) == 0 && len(c.Unset) == 0 {
		return fmt.Errorf("%w: nothing to change: give --partitions, --config or --unset", cmdenv.ErrUsage)
	}
	adm, closeClient, err := c.Admin()
	if err != nil {
		return err
	}
	defer closeClient()
	if len(c.Config)+len(c.Unset) > 0 {
		if err := alterConfigs(ctx, adm, c.Name, c.Config, c.Unset); err != nil {
			return c.Reach(err)
		}
		fmt.Fprintf(s.Out, "changed the settings of %s\n", c.Name)
	}
	if c.Partitions > 0 {
		resps, err := adm.UpdatePartitions(ctx, int(c.Partitions), c.Name)
		if err != nil {
			return c.Reach(err)
		}
		for _, r := range resps {
			if r.Err != nil {
				return c.Reach(kafkaError(r.Err, r.ErrMessage))
			}
		}
		fmt.Fprintf(s.Out, "%s has %d partitions\n", c.Name, c.Partitions)
	}
	return nil
}

func alterConfigs(ctx context.Context, adm *kadm.Client, topic string, set map[string]string, unset []string) error {
	var changes []kadm.AlterConfig
	for _, k := range slices.Sorted(maps.Keys(set)) {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: k, Value: kadm.StringPtr(set[k])})
	}
	for _, k := range unset {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: k})
	}
	resps, err := adm.AlterTopicConfigs(ctx, changes, topic)
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range resps {
		errs = append(errs, kafkaError(r.Err, r.ErrMessage))
	}
	return errors.Join(errs...)
}

type topicDeleteCmd struct {
	cmdenv.Target
	Name string `arg:"" help:"The topic's name."`
	Yes  bool   `short:"y" help:"Do not ask for confirmation."`
}

func (c *topicDeleteCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes); err != nil {
		return err
	}
	adm, closeClient, err := c.Admin()
	if err != nil {
		return err
	}
	defer closeClient()
	topics, err := adm.ListTopics(ctx, c.Name)
	if err != nil {
		return c.Reach(err)
	}
	if err := topics[c.Name].Err; err != nil {
		return c.Reach(fmt.Errorf("topic %s: %w", c.Name, err))
	}
	warning := fmt.Sprintf("This deletes the topic %s, of %d partitions, and all its records.", c.Name, len(topics[c.Name].Partitions))
	if err := cmdenv.Confirm(s, c.Yes, warning, c.Name); err != nil {
		return err
	}
	resp, err := adm.DeleteTopic(ctx, c.Name)
	if err != nil {
		return c.Reach(kafkaError(err, resp.ErrMessage))
	}
	fmt.Fprintf(s.Out, "deleted %s\n", c.Name)
	return nil
}
