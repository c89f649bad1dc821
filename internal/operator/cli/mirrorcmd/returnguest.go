package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/operator/guest"
	"tidemark/internal/protocol/source"
)

// noticeableWait is the least time for using up producer ids that a preview mentions.
const noticeableWait = 5 * time.Second

// guestFlags make the command the guest of its return.
type guestFlags struct {
	BrokerConfig string `help:"The server.properties of a Kafka broker. Kafka then follows this command, which must keep running at its site." type:"existingfile" placeholder:"FILE"`                                //nolint:lll // a tag cannot be wrapped
	GuestAddress string `help:"With --broker-config: where Kafka's brokers reach this command. Add ,NAME://HOST:PORT for each listener of its clients. Default: free ports of this machine." placeholder:"HOST:PORT"` //nolint:lll // a tag cannot be wrapped

	standbyBootstrap, standbyConfig string
	guest                           *guest.Guest
}

// asGuest adds the flags that make another command the same guest, if this is one.
func (f *guestFlags) asGuest(line command) command {
	if f.BrokerConfig == "" {
		return line
	}
	return line.flag("--broker-config", f.BrokerConfig).flag("--guest-address", f.GuestAddress).
		flag("--bootstrap", f.standbyBootstrap).flag("--command-config", f.standbyConfig)
}

// shiftedOffsetsError rejects the flags that a guest exists to make needless, and offers a preview in each way.
func (c *mirrorReturnCmd) shiftedOffsetsError() error {
	asGuest, asClient := *c, *c
	asGuest.Append, asGuest.Renumber, asClient.guestFlags = nil, nil, guestFlags{}
	preview := func(other *mirrorReturnCmd) string {
		other.Plan = ""
		line := other.options().flag("--admin-config", c.AdminConfig).toggle("--dry-run", true)
		return c.Runnable(line.String())
	}
	return fmt.Errorf("%w: --append and --renumber change offsets, and a guest keeps them. Preview the return without them:\n  %s\n"+
		"or without a guest:\n  %s", cmdenv.ErrUsage, preview(&asGuest), preview(&asClient))
}

// runAsGuest checks the guest's connections before the preview, and serves Kafka until the return ends or halts.
func (c *mirrorReturnCmd) runAsGuest(ctx context.Context, s cmdenv.Streams, cl *console.Client, r status.ReturnRequest) error {
	log := slog.New(slog.NewTextHandler(s.Err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	site, err := guest.ReadSite(c.BrokerConfig, c.GuestAddress, log)
	if err != nil {
		return fmt.Errorf("%w: --broker-config: %w", cmdenv.ErrUsage, err)
	}
	records, err := c.standbyClient(ctx, cl, s.Version, log)
	if err != nil {
		return err
	}
	defer records.Close()
	orders := func(ctx context.Context, report takeover.Report) (takeover.Orders, error) {
		return cl.GuestOrders(ctx, c.Name, report)
	}
	c.guest, err = guest.Open(ctx, site, guest.Standby{Orders: orders, Records: records}, log)
	if err != nil {
		return fmt.Errorf("--broker-config: %w", err)
	}
	defer c.guest.Close()
	if r.Follow {
		if len(r.To) == 0 {
			r.To = site.Bootstrap()
		}
		return c.runAsFollower(ctx, s, cl, r)
	}
	if c.DryRun {
		_, err := c.confirmPlan(ctx, s, cl, r)
		return err
	}
	if err := c.checkConfirmedGuest(ctx, cl, r); err != nil {
		return err
	}
	if err := c.start(ctx, s, cl, r); err != nil {
		return err
	}
	debug.SetMemoryLimit(guest.MemoryLimit)
	addresses := strings.Join(c.guest.Addresses(), ", ")
	printLines(s, "", fmt.Sprintf("The guest serves Kafka at %s. If it stops, repeat the command.", addresses))
	serving, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { c.guest.Run(serving) })
	st, err := c.followAsGuest(ctx, s, cl)
	stop()
	running.Wait()
	if err != nil {
		return fmt.Errorf("%w; the return waits, and its topics may be offline at Kafka, until you repeat the command or use --abort", err)
	}
	return c.conclude(ctx, s, cl, st, nil)
}

// checkConfirmedGuest checks the brokers' rights for a plan that starts without a preview. A running return does without that,
// because its topics are offline until the guest serves them.
func (c *mirrorReturnCmd) checkConfirmedGuest(ctx context.Context, cl *console.Client, r status.ReturnRequest) error {
	if !c.Yes || r.Plan == "" {
		return nil
	}
	last, err := cl.ReturnStatus(ctx, c.Name) // it fails if the mirror has had no return
	if err == nil && !last.Phase.HasEnded() {
		return nil
	}
	if err := c.guest.CheckRights(ctx); err != nil {
		return fmt.Errorf("--broker-config: %w", err)
	}
	return nil
}

// previewWithGuest adds the checks of a new plan that need the brokers' own user, if the command is a guest.
func (c *mirrorReturnCmd) previewWithGuest(
	ctx context.Context, s cmdenv.Streams, cl *console.Client, r status.ReturnRequest,
) (status.ReturnPlan, error) {
	p, err := c.previewSettled(ctx, s, cl, r)
	if err != nil || c.guest == nil || len(p.Blockers) > 0 || c.guest.ClusterID() != p.ClusterID {
		return p, err
	}
	p.Findings = append(p.Findings, c.listenerNotes()...)
	if p.Resumes {
		return p, nil
	}
	var topics, created []string
	for _, t := range p.Topics {
		topics = append(topics, t.Topic)
		if planrecord.Recreates(t.Mode) {
			created = append(created, t.Topic)
		}
	}
	if err := c.guest.CheckTopics(ctx, topics); err != nil {
		return p, fmt.Errorf("--broker-config: %w", err)
	}
	highest, err := c.guest.HighestProducerID(ctx, topics, created)
	if wait := time.Duration(highest/guest.ProducerIDsPerSecond) * time.Second; wait >= noticeableWait {
		n := note.Warning.Of("producer-ids").Says("Unless Kafka has issued them already, the guest first uses up %d producer ids, "+
			"which adds about %s before any topic goes offline.", highest, wait)
		p.Findings = append(p.Findings, n)
	}
	return p, err
}

// listenerNotes says what the guest means for Kafka's clients, whose way to it no rehearsal can try.
func (f *guestFlags) listenerNotes() (notes []note.Note) {
	kind := note.Warning.Of("guest-listeners")
	if f.GuestAddress == "" && len(f.guest.Addresses()) > 1 {
		notes = append(notes, kind.Says("Kafka's clients will connect to the guest on free ports of this machine. "+
			"If a firewall prevents that, pass --guest-address."))
	}
	if len(f.guest.Unserved) > 0 {
		notes = append(notes, kind.Says("Admin calls of librdkafka and KafkaJS can fail during the return on the listeners "+
			"that the guest cannot serve: %s.", cmdenv.Escape(strings.Join(f.guest.Unserved, "; "))))
	}
	return notes
}

// followAsGuest outlasts a standby that does not respond, and a copy that has caught up, because Kafka needs the guest.
func (c *mirrorReturnCmd) followAsGuest(ctx context.Context, s cmdenv.Streams, cl *console.Client) (status.ReturnStatus, error) {
	const readTimeout = 15 * time.Second
	var last status.ReturnStatus
	var isCaughtUp bool
	read := func() (status.ReturnStatus, error) {
		reading, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		st, err := cl.ReturnStatus(reading, c.Name)
		if err != nil {
			last.Waiting = "the standby does not respond: " + err.Error()
			return last, ctx.Err()
		}
		if st.CopyOnly && st.CaughtUp && st.Phase == meta.ReturnVerifying && !isCaughtUp {
			isCaughtUp = true
			printLines(s, "", "Kafka has caught up, and keeps following while this command runs. "+
				"To cut over, stop it and repeat it without --copy-only.")
		}
		st.CaughtUp = st.CaughtUp && !st.CopyOnly
		last = st
		return st, nil
	}
	return followOperation(ctx, s, read, returnHeadline)
}

func (c *mirrorReturnCmd) otherClusterError(planned string) error {
	return fmt.Errorf("%s is of Kafka cluster %s, but the return is to cluster %s; name a new cluster with --to",
		c.BrokerConfig, cmdenv.Escape(c.guest.ClusterID()), cmdenv.Escape(planned))
}

// standbyClient connects to the nodes' listeners whose protocol is that of --command-config, unless --bootstrap names one.
func (c *mirrorReturnCmd) standbyClient(ctx context.Context, cl *console.Client, version string, log *slog.Logger) (*source.Client, error) {
	cluster, err := cl.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	file := &source.ClientFile{}
	if c.standbyConfig != "" {
		file = cmdenv.ReadClientFile(c.standbyConfig)
	}
	protocol := cmp.Or(file.Props["security.protocol"], "PLAINTEXT")
	var addresses []string
	for _, b := range cluster.Brokers {
		for _, e := range b.Endpoints {
			if e.Security == protocol {
				addresses = append(addresses, source.Broker{Host: e.Host, Port: e.Port}.Address())
			}
		}
	}
	if c.standbyBootstrap != "" {
		addresses = source.Addresses(c.standbyBootstrap)
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w: the standby has no %s listener; pass client properties for one of its listeners with --command-config",
			cmdenv.ErrUsage, protocol)
	}
	cfg, err := file.Config(addresses)
	if err != nil {
		return nil, fmt.Errorf("%w: --command-config: %w", cmdenv.ErrUsage, err)
	}
	cfg.ClientID, cfg.RequestTimeout = cmp.Or(file.Props["client.id"], "tidemark-guest"), min(cfg.RequestTimeout, 15*time.Second)
	return source.Open(cfg, source.Options{Logger: log, SoftwareVersion: version, ClusterID: cluster.ClusterID}), nil
}

// AfterApply takes the standby's Kafka address and login only from the command line. At Kafka's site, the environment often
// has Kafka's own, and neither cluster may get the other's login.
func (c *mirrorReturnCmd) AfterApply(parsed *kong.Context) error {
	for _, given := range parsed.Path {
		switch {
		case given.Flag == nil:
		case given.Flag.Name == "bootstrap":
			c.standbyBootstrap = c.Bootstrap
		case given.Flag.Name == "command-config":
			c.standbyConfig = c.CommandConfig
		}
	}
	return nil
}
