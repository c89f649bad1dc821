package kafkacmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/broker/ids"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/convert"
	"tidemark/internal/operator/convert/kafkadir"
)

// Without --ports, Kafka gets some of portCount ports from these on.
const (
	firstPort      = 9093
	firstDrillPort = 19092
	portCount      = 100
)

// ConvertCmd turns the cluster into Apache Kafka.
type ConvertCmd struct {
	cmdenv.Target
	KafkaVersion string   `help:"The release of Apache Kafka that will start. Only 4.4 is supported." placeholder:"VERSION"`
	Drill        string   `help:"Convert this drill for other ports, while Tidemark keeps running." placeholder:"NAME"`
	Ports        []int32  `help:"Ports for Kafka's new listeners (default from 9093; a drill's from 19092)." placeholder:"PORT"`
	Accept       []string `help:"Proceed despite a harm that the check names." enum:"doubled-retries" placeholder:"NAME"`
	Undo         bool     `help:"Go back, if Kafka has accepted no write. With --drill, delete that Kafka's directories."`
	DryRun       bool     `help:"Run the checks and change nothing."`
	Yes          bool     `help:"Do not ask for confirmation."`
}

// Run continues an interrupted conversion if every node has written its directories, and otherwise begins again.
func (c *ConvertCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := c.validate(); err != nil {
		return err
	}
	cluster, err := c.survey(ctx)
	switch {
	case err != nil:
		return err
	case c.Undo:
		return c.undo(ctx, s, cluster)
	case cluster.IsUntouched():
		return c.convert(ctx, s, cluster, false)
	case c.DryRun || c.Drill != "":
		return errors.New("a conversion has begun: complete it without --dry-run and --drill, or go back with --undo")
	case cluster.IsPrepared():
		return c.commit(ctx, s, cluster, "", nil)
	}
	const warning = "An earlier conversion was interrupted. Tidemark will start and then be converted."
	if err := cmdenv.Confirm(s, c.Yes, warning, "convert"); err != nil {
		return err
	}
	if err := cluster.Undo(ctx); err != nil {
		return err
	}
	return c.convert(ctx, s, cluster, true)
}

func (c *ConvertCmd) validate() error {
	if !c.Undo && c.KafkaVersion != kafkadir.Version && !strings.HasPrefix(c.KafkaVersion, kafkadir.Version+".") {
		return fmt.Errorf("%w: --kafka-version must be %s, the only release that the conversion is tested with; "+
			"Kafka can be upgraded afterwards", cmdenv.ErrUsage, kafkadir.Version)
	}
	for _, port := range c.Ports {
		if port < 1 || port > 65535 {
			return fmt.Errorf("%w: --ports: %d is not a port", cmdenv.ErrUsage, port)
		}
	}
	return nil
}

func (c *ConvertCmd) survey(ctx context.Context) (*convert.Cluster, error) {
	first, err := c.Client()
	if err != nil {
		return nil, err
	}
	if _, err := first.Conversion(ctx); err != nil { // it also chooses among several addresses
		return nil, fmt.Errorf("%w; a node that a conversion has stopped must be started, and then waits for this command", err)
	}
	scheme, _, _ := strings.Cut(strings.TrimSpace(c.API), "://")
	return convert.Survey(ctx, first.Pinned(), func(address string) (convert.Peer, error) {
		other := c.Target
		other.API = scheme + "://" + address
		return other.Client()
	})
}

func (c *ConvertCmd) request() convert.Request {
	r := convert.Request{
		ID: ids.Fresh(), Password: ids.Fresh(), At: types.Millis(time.Now().UnixMilli()),
		KafkaVersion: kafkadir.Version, Drill: c.Drill, Ports: c.Ports,
		AcceptsRetries: slices.Contains(c.Accept, convert.DoubledRetries),
	}
	first := int32(firstPort)
	if c.Drill != "" {
		first = firstDrillPort
	}
	for i := int32(0); len(c.Ports) == 0 && i < portCount; i++ {
		r.Ports = append(r.Ports, first+i)
	}
	return r
}

func (c *ConvertCmd) convert(ctx context.Context, s cmdenv.Streams, cluster *convert.Cluster, confirmed bool) error {
	r := c.request()
	preview, err := cluster.Check(ctx, r)
	switch {
	case err != nil:
		return err
	case c.DryRun:
		return c.print(s, preview, "The checks have passed. Nothing was changed.")
	case c.Drill != "":
		if preview.Nodes, err = cluster.WriteDrill(ctx, r); err != nil {
			return err
		}
		return c.print(s, preview, startAdvice)
	}
	warning := strings.Join(append(preview.Notes,
		"Every node stops, and clients are not served until you start Kafka.",
		"Once Kafka has accepted a write, there is no way back."), "\n")
	if err := cmdenv.Confirm(s, c.Yes || confirmed, warning, "convert"); err != nil {
		return err
	}
	r.At = types.Millis(time.Now().UnixMilli())
	if err := cluster.Prepare(ctx, r); err != nil {
		return err
	}
	return c.commit(ctx, s, cluster, r.ID, preview.Notes)
}

const startAdvice = "On each node, run `kafka-server-start.sh CONFIG` of Apache Kafka " + kafkadir.Version +
	" as the user that owns the files. Do not format the directories."

func (c *ConvertCmd) commit(ctx context.Context, s cmdenv.Streams, cluster *convert.Cluster, id string,
	notes []string) error {
	nodes, err := cluster.Commit(ctx, id)
	if err != nil {
		return err
	}
	if err := c.print(s, convert.Result{Nodes: nodes, Notes: notes}, "Tidemark has stopped. "+startAdvice); err != nil {
		return err
	}
	if err := cluster.Exit(ctx, id); err != nil {
		fmt.Fprintf(s.Err, "Kafka can start, but a Tidemark process may still be waiting: %v\n", err)
	}
	return nil
}

func (c *ConvertCmd) print(s cmdenv.Streams, result convert.Result, advice string) error {
	err := c.Print(s.Out, result, func() cmdenv.Table {
		t := cmdenv.Table{Columns: []string{"NODE", "BOOTSTRAP", "CONTROLLER", "REPLICAS", "SIZE", "CONFIG",
			"LOG-DIRS"}, WideFrom: 6}
		for _, n := range result.Nodes {
			t.Rows = append(t.Rows, []string{
				fmt.Sprint(n.NodeID), n.Bootstrap, n.Controller, fmt.Sprint(n.Replicas), cmdenv.BytesText(n.Bytes),
				n.Properties, strings.Join(n.LogDirs, ","),
			})
		}
		return t
	})
	for _, note := range result.Notes {
		fmt.Fprint(s.Err, cmdenv.Wrap("Note: ", note))
	}
	fmt.Fprint(s.Err, cmdenv.Wrap("", advice))
	return err
}

func (c *ConvertCmd) undo(ctx context.Context, s cmdenv.Streams, cluster *convert.Cluster) error {
	say := func(text string) error {
		fmt.Fprintln(s.Err, text)
		return nil
	}
	switch {
	case c.Drill != "" && c.DryRun:
		return say("Would delete Kafka's directories of the drill on every node.")
	case c.Drill != "":
		if err := cluster.RemoveDrill(ctx, c.Drill); err != nil {
			return err
		}
		return say("Kafka's directories of the drill are deleted.")
	}
	notes, err := cluster.CheckUndo(ctx)
	if err != nil {
		return err
	}
	for _, note := range notes {
		fmt.Fprint(s.Err, cmdenv.Wrap("Note: ", note))
	}
	if c.DryRun {
		return say("Kafka has accepted no write, so the cluster can go back. Nothing was changed.")
	}
	if err := cluster.Undo(ctx); err != nil {
		return err
	}
	return say("Tidemark is serving, and Kafka's directories are deleted.")
}
