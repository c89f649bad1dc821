package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/operator/guest"
)

// FollowCmd is `tidemark kafka follow`.
type FollowCmd struct {
	named
	adminFlag
	acceptFlag
	guestFlags

	To                []string `help:"Where the standby reaches this Kafka. Default: the broker's inter-broker listener." placeholder:"HOST:PORT"`
	SourceConfig      string   `help:"Client properties for mirroring this Kafka once it has taken over. Default: unchanged." type:"existingfile" placeholder:"FILE"` //nolint:lll // a tag cannot be wrapped
	ReplicationFactor int16    `help:"Replicas of each topic." placeholder:"N"`
	DryRun            bool     `help:"Show the plan without changing anything."`
	Yes               bool     `short:"y" help:"Do not ask for confirmation."`
}

// AfterApply is that of a return.
func (c *FollowCmd) AfterApply(parsed *kong.Context) error {
	r := mirrorReturnCmd{named: c.named, guestFlags: c.guestFlags}
	err := r.AfterApply(parsed)
	c.guestFlags = r.guestFlags
	return err
}

// Run begins a follower or resumes it, and is its guest until it has taken over or is aborted.
func (c *FollowCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if c.BrokerConfig == "" {
		return fmt.Errorf("%w: --broker-config is required", cmdenv.ErrUsage)
	}
	ret := mirrorReturnCmd{
		named: c.named, adminFlag: c.adminFlag, acceptFlag: c.acceptFlag, guestFlags: c.guestFlags, To: c.To,
		SourceConfig: c.SourceConfig, ReplicationFactor: c.ReplicationFactor, DryRun: c.DryRun, Yes: c.Yes, CopyOnly: true,
	}
	r, invalid := ret.request()
	cl, err := c.Client()
	if err = cmp.Or(invalid, err); err != nil {
		return err
	}
	r.Follow = true
	return ret.runAsGuest(ctx, s, cl, r)
}

// runAsFollower asks only before a new follower, so that a service manager can restart it.
func (c *mirrorReturnCmd) runAsFollower(ctx context.Context, s cmdenv.Streams, cl *console.Client, r status.ReturnRequest) error {
	last, err := cl.ReturnStatus(ctx, c.Name) // it fails if the mirror has had no follower or return
	switch isRunning := err == nil && last.Follower && !last.Phase.HasEnded(); {
	case c.DryRun:
		_, err := c.confirmPlan(ctx, s, cl, r)
		return err
	case !isRunning:
		err = cmdenv.Askable(s, c.Yes)
		if err == nil {
			err = c.start(ctx, s, cl, r)
		}
	case last.ClusterID != c.guest.ClusterID():
		err = fmt.Errorf("%s is of Kafka cluster %s, but the mirror's follower is cluster %s",
			c.BrokerConfig, cmdenv.Escape(c.guest.ClusterID()), cmdenv.Escape(last.ClusterID))
	case last.CopyOnly && last.Phase != meta.ReturnAborting && (last.Halted != "" || len(r.Accept)+len(r.AdminConfig) > 0):
		resumed := status.ReturnRequest{Follow: true, Guest: true, Plan: last.Plan, Accept: r.Accept, AdminConfig: r.AdminConfig}
		_, err = cl.StartReturn(ctx, c.Name, resumed)
	}
	if err != nil {
		return err
	}
	debug.SetMemoryLimit(guest.MemoryLimit)
	printLines(s, "", "The guest serves Kafka at "+strings.Join(c.guest.Addresses(), ", ")+". If it stops, repeat the command.")
	serving, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { c.guest.Run(serving) })
	last, err = c.watchFollower(ctx, s, cl)
	stop()
	running.Wait()
	if err != nil {
		return fmt.Errorf("%w; Kafka does not follow until you repeat the command", err)
	}
	printLines(s, "", map[meta.ReturnPhase]string{
		meta.ReturnDone:    "This Kafka has taken over, and Tidemark is its standby.",
		meta.ReturnAborted: "The follower was aborted. Its topics are incomplete, so delete them.",
	}[last.Phase])
	return nil
}

// watchFollower prints each change of a follower's state until that has ended. It outlasts a halt, which leaves the other topics fed.
func (c *mirrorReturnCmd) watchFollower(ctx context.Context, s cmdenv.Streams, cl *console.Client) (st status.ReturnStatus, err error) {
	const interval, readTimeout = time.Second, 15 * time.Second
	var printed string
	err = cmdenv.Watch(ctx, interval, func() (done bool, _ error) {
		reading, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		var failure error
		st, failure = cl.ReturnStatus(reading, c.Name)
		line := "The follower is in the phase " + string(st.Phase) + "."
		switch {
		case failure != nil:
			line = "The standby does not respond: " + failure.Error()
		case st.Phase.HasEnded():
			return true, nil
		case st.Halted != "":
			line = "The follower has halted: " + st.Halted
		case st.Waiting != "":
			line = "The follower is waiting: " + st.Waiting
		case st.CopyOnly && st.CaughtUp:
			line = "Kafka follows. A switchover or a failover now ends on it."
		}
		if line != printed && ctx.Err() == nil {
			printed = line
			printLines(s, "", line)
		}
		return false, nil
	})
	return st, cmp.Or(ctx.Err(), err)
}

// endsOnFollower reports whether the command goes on after a promotion. With a route hook, the clients have moved to the
// standby, and the operator must first tell the balancers about the follower.
func endsOnFollower(st status.Status) bool {
	return note.Has(st.Findings, tokafka.FindingFollower) && st.Route == nil
}

// handToFollower reports what a promotion has lost, and lets the follower take over.
func (c named) handToFollower(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.Status, notes []note.Note) error {
	notes = slices.DeleteFunc(slices.Clone(notes), func(n note.Note) bool {
		return n.Severity == note.Outcome || n.Code == "next" || n.Code == tokafka.FindingFollower // they are for a stay here
	})
	if err := c.Report(s, notes, nil, nil); err != nil {
		return err
	}
	ret := mirrorReturnCmd{named: c, Yes: true}
	follower, err := cl.ReturnStatus(ctx, c.Name)
	if err == nil {
		_, err = cl.StartReturn(ctx, c.Name, status.ReturnRequest{Plan: follower.Plan})
	}
	if err != nil {
		return errors.Join(err, fmt.Errorf("this cluster is the primary, and the follower has not taken over; "+
			"fix that, and run `%s`", c.Runnable("tidemark mirror return "+c.Name)))
	}
	return cmp.Or(ret.follow(ctx, s, cl), undone(st, notes))
}
