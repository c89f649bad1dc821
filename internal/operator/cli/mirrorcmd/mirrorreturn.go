package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// adminFlag names the credentials with which a command changes Kafka.
type adminFlag struct {
	AdminConfig string `help:"Client properties of a Kafka user that may make the changes. Default: the mirror's." type:"existingfile" placeholder:"FILE"`
}

func (f adminFlag) adminProperties() (map[string]string, error) {
	return optionalProperties("--admin-config", f.AdminConfig)
}

func optionalProperties(flag, path string) (map[string]string, error) {
	if path == "" {
		return nil, nil
	}
	file := cmdenv.ReadClientFile(path)
	_, err := file.Config([]string{"kafka.invalid:9092"}) // only validates; the node knows the address
	if err == nil && len(file.Props) == 0 {
		err = errors.New("the file has no properties; for a listener without security, set security.protocol=PLAINTEXT")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", cmdenv.ErrUsage, flag, err)
	}
	return file.Props, nil
}

type mirrorReturnCmd struct {
	named
	adminFlag
	acceptFlag
	guestFlags
	Topic              []string       `help:"Only this topic; repeatable. Default: all writable topics in the mirror's filter."`
	Append             []string       `help:"Keep Kafka's unmirrored records of this topic, and renumber the newer ones after them; repeatable, or '*'." placeholder:"TOPIC"`
	Rebuild            []string       `help:"Delete this topic at Kafka and recreate it with exact offsets, or with a guest empty it and copy it in full; repeatable." placeholder:"TOPIC"` //nolint:lll // a tag cannot be wrapped
	Renumber           []string       `help:"Write only the committed records of this topic, at new offsets, and translate its groups; repeatable, or '*'." placeholder:"TOPIC"`
	Deliver            []string       `help:"Deliver only this topic's unmirrored records; repeatable, or '*'. Default: all, unless a Flink job has run here." placeholder:"TOPIC"`
	NoDeliver          bool           `help:"Leave all unmirrored records in the vault, for a later replay."`
	AnyOrder           bool           `help:"Also deliver records whose keys have changed, which sets a table's rows back, and those whose retries may have expired."`
	AllowExpiry        []string       `help:"Proceed although Kafka would delete records of this topic that this cluster keeps; repeatable, or '*'." placeholder:"TOPIC"`
	To                 []string       `help:"Return to this new Kafka cluster, which becomes the mirror's source." placeholder:"HOST:PORT"`
	SkipFence          bool           `name:"no-fence" help:"With --to: continue although the old cluster still accepts writes. You must have stopped its producers."`
	Carry              []string       `help:"Also give Kafka all of this cluster's ACLs (acls) or client quotas (quotas), as a new cluster gets by default. The changes since the failover (changes) are carried by default." enum:"acls,quotas,changes" placeholder:"WHAT"`
	NoCarry            bool           `help:"Carry only what --carry names. Kafka then keeps the topics, records, groups and ACLs that were deleted here."`
	SourceConfig       string         `help:"Client properties for mirroring afterwards. Default: unchanged." type:"existingfile" placeholder:"FILE"`
	ReplicationFactor  int16          `help:"Replicas of topics that are new to Kafka." placeholder:"N"`
	KeepBrokerSettings bool           `help:"Change no broker setting. Transactions are then slower, and a Kafka election can halt them."`
	CopyOnly           bool           `help:"Copy and keep up, but do not cut over until the command is repeated without this."`
	MoveClients        bool           `help:"Take running clients along: end group memberships and prepare consumers for Kafka's leader epochs. A route hook implies it."`
	Timeout            time.Duration  `help:"Accept writes here again if the cutover takes longer (default: 1m)."`
	Wait               *time.Duration `help:"How long to wait for a Kafka that is starting, and for group members and open transactions that a crash left there (default: only for those, until they should have timed out)." placeholder:"DURATION"`
	Plan               string         `help:"Plan id from --dry-run, which stands for its options except credentials, --copy-only and --timeout. Default: show a preview and use its plan."`
	DryRun             bool           `help:"Show the plan without changing anything." xor:"action"`
	Status             bool           `help:"Show the progress or result of the last return, with its offset map." xor:"action"`
	Abort              bool           `help:"Stay on this cluster and restore Kafka's settings." xor:"action"`
	Force              bool           `help:"With --abort: do not contact Kafka, and list what is left to restore."`
	Yes                bool           `short:"y" help:"Do not ask for confirmation. A plan that rebuilds a topic or changes offsets still needs --plan or the flag for that."`
}

func (c *mirrorReturnCmd) request() (r status.ReturnRequest, err error) {
	r = status.ReturnRequest{Topics: c.Topic, Append: c.Append, Rebuild: c.Rebuild, AllowExpiry: c.AllowExpiry, Accept: c.Accept, To: c.To, Carry: c.Carry, ReplicationFactor: c.ReplicationFactor,
		Renumber: c.Renumber, KeepBrokerSettings: c.KeepBrokerSettings, CopyOnly: c.CopyOnly, MoveClients: c.MoveClients,
		Deliver: c.Deliver, NoDeliver: c.NoDeliver, AnyOrder: c.AnyOrder, NoCarry: c.NoCarry, Guest: c.BrokerConfig != "",
		TimeoutMs: types.Millis(c.Timeout.Milliseconds()), Plan: c.Plan, SkipFence: c.SkipFence}
	if r.SourceConfig, err = optionalProperties("--source-config", c.SourceConfig); err != nil {
		return r, err
	}
	switch {
	case c.Force && !c.Abort:
		return r, fmt.Errorf("%w: --force applies only with --abort", cmdenv.ErrUsage)
	case c.GuestAddress != "" && c.BrokerConfig == "":
		return r, fmt.Errorf("%w: --guest-address applies only with --broker-config", cmdenv.ErrUsage)
	case c.BrokerConfig != "" && len(c.Append)+len(c.Renumber) > 0 && !c.Abort && !c.Status:
		return r, c.shiftedOffsetsError()
	case c.Wait != nil && *c.Wait < 0:
		return r, fmt.Errorf("%w: --wait cannot be negative", cmdenv.ErrUsage)
	case (c.Abort || c.Status) && (!reflect.ValueOf(r).IsZero() || c.Wait != nil):
		return r, fmt.Errorf("%w: --abort and --status apply to the whole return and take none of its options", cmdenv.ErrUsage)
	}
	r.AdminConfig, err = c.adminProperties()
	return r, err
}

func (c *mirrorReturnCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	r, invalid := c.request()
	cl, err := c.Client()
	if err = cmp.Or(invalid, err, cmdenv.Askable(s, c.Yes || c.DryRun || c.Status)); err != nil {
		return err
	}
	if c.Status || c.Abort {
		st, err := cl.ReturnStatus(ctx, c.Name)
		if err != nil {
			return err
		} else if c.Abort {
			return c.abort(ctx, s, cl, st, r)
		}
		return c.printReturn(ctx, s, cl, c.withComparisons(ctx, cl, st))
	}
	if r.Guest {
		return c.runAsGuest(ctx, s, cl, r)
	}
	if c.DryRun {
		_, err := c.confirmPlan(ctx, s, cl, r)
		return err
	}
	if err := c.start(ctx, s, cl, r); err != nil {
		return err
	}
	return c.follow(ctx, s, cl)
}

// start previews and starts a return. Running applications can change the plan between the two, as Streams does when it
// purges a topic. If nobody has reviewed the plan, it is then previewed again.
func (c *mirrorReturnCmd) start(ctx context.Context, s cmdenv.Streams, cl *console.Client, r status.ReturnRequest) (err error) {
	const maxAttempts = 3
	r.Unreviewed = c.Yes && r.Plan == ""
	for attempt := 1; ; attempt++ {
		confirmed := r
		if r.Unreviewed || !c.Yes {
			confirmed.Plan, err = c.confirmPlan(ctx, s, cl, r)
			if err != nil {
				return err
			}
		}
		_, err = withPlanningProgress(ctx, s, cl, cl.StartReturn, c.Name, confirmed)
		if !r.Unreviewed || !isRetriable(err) || attempt == maxAttempts {
			return err
		}
		printLines(s, "", "The clusters have changed since the preview, so it is repeated.")
	}
}

func isRetriable(err error) bool {
	problem, ok := errors.AsType[*console.ResponseError](err)
	return ok && problem.Retriable
}

// proposed is the plan that the prompt offers. A recommendation rebuilds topics, so --yes does not accept it.
func (c *mirrorReturnCmd) proposed(p status.ReturnPlan) status.ReturnPlan {
	if p.Recommendation != nil && !c.Yes && !c.DryRun {
		return *p.Recommendation
	}
	return p
}

func (c *mirrorReturnCmd) confirmPlan(ctx context.Context, s cmdenv.Streams, cl *console.Client, r status.ReturnRequest) (string, error) {
	p, err := c.previewWithGuest(ctx, s, cl, r)
	if p = c.proposed(p); err == nil {
		err = c.printPlan(s, p)
		printLines(s, "", c.endOfWait(p)...)
	}
	recommends := len(p.Blockers) > 0 && p.Recommendation != nil && p.Recommendation.Plan != ""
	switch {
	case err != nil:
		return "", err
	case c.guest != nil && c.guest.ClusterID() != p.ClusterID:
		return "", c.otherClusterError(p.ClusterID)
	case recommends && c.DryRun:
		return "", nil
	case recommends:
		return "", errors.New("nothing has been changed yet; the command above starts this plan")
	case len(p.Blockers) > 0:
		return "", errors.New("the return is blocked; nothing was changed, and -o wide shows all details")
	case p.Plan == "" && c.DryRun:
		return "", nil
	case p.Plan == "":
		return "", fmt.Errorf("the topics are still mirrored, and nothing was changed; run `tidemark mirror switchover %s` first", c.Name)
	case r.Plan != "" && r.Plan != p.Plan:
		return "", fmt.Errorf("plan %q is out of date, the current plan is %s: review it and pass the new id with --plan", r.Plan, p.Plan)
	}
	warning := fmt.Sprintf("This writes to Kafka cluster %s as plan %s describes.", cmdenv.Escape(p.ClusterID), p.Plan)
	var rebuilt, truncated, delivered []string
	for _, t := range p.Topics {
		if (t.Mode == meta.ModeTruncate || t.Mode == meta.ModeRewrite) && !p.Resumes {
			truncated = append(truncated, t.Topic)
		}
		if t.Mode == meta.ModeRebuild && !p.Resumes {
			rebuilt = append(rebuilt, t.Topic)
		}
		if t.Deliver && !p.Resumes {
			delivered = append(delivered, t.Topic)
		}
	}
	if len(rebuilt) > 0 {
		warning += " It deletes and recreates " + phrase.Names(rebuilt) + " there."
	}
	if len(truncated) > 0 {
		warning += " It truncates " + phrase.Names(truncated) + " there."
	}
	if len(delivered) > 0 {
		warning += " It appends Kafka's unmirrored records to " + phrase.Names(delivered) +
			" here, where consumers read them."
	}
	if slices.ContainsFunc(p.Findings, briefing.IsDeletion) {
		warning += " It deletes there what was deleted here, as listed above."
	}
	warning += renumberWarning(p.Topics, func(t status.ReturnTopicPlan) (string, bool) { return t.Topic, t.Renumber })
	if aborted := abortedIn(p); aborted != "" {
		warning += " It aborts the hanging transactions in " + aborted + ", which cannot be undone."
	}
	if groups := groupsLeftShort(p); groups != "" {
		warning += " These groups skip some records: " + cmdenv.Escape(groups) + "."
	}
	if !c.CopyOnly {
		warning += " The topics then become read-only here."
	}
	if p.MoveClients && !c.CopyOnly {
		warning += " Running consumers lose their group memberships on both clusters, and rejoin at Kafka."
	}
	return p.Plan, cmdenv.Confirm(s, c.Yes || c.DryRun, warning, c.Name)
}

// abortedIn names the partitions in which a plan aborts hanging transactions.
func abortedIn(p status.ReturnPlan) string {
	var partitions []string
	for _, t := range p.Hanging {
		if t.Action == returnapi.HangingAborted {
			partitions = append(partitions, fmt.Sprintf("%s-%d", t.Topic, t.Partition))
		}
	}
	return phrase.Names(partitions)
}

func (c *mirrorReturnCmd) abort(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.ReturnStatus, r status.ReturnRequest) error {
	if st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted {
		return fmt.Errorf("mirror %s: no return is in progress; the last one is %s", c.Name, st.Phase)
	}
	warning := "This aborts the return and lets clients write here."
	if c.Force {
		warning += " Kafka keeps the temporary settings. If clients have moved there, there will be two primaries."
	}
	if err := cmdenv.Confirm(s, c.Yes, warning, c.Name); err != nil {
		return err
	}
	if _, err := cl.AbortReturn(ctx, c.Name, status.ReturnAbort{AdminConfig: r.AdminConfig, Force: c.Force}); err != nil {
		return err
	}
	return c.follow(ctx, s, cl)
}

// follow reports progress until the return ends or needs the operator.
func (c *mirrorReturnCmd) follow(ctx context.Context, s cmdenv.Streams, cl *console.Client) error {
	st, err := followOperation(ctx, s, func() (status.ReturnStatus, error) { return cl.ReturnStatus(ctx, c.Name) }, returnHeadline)
	return c.conclude(ctx, s, cl, st, err)
}

// conclude reports how the command's part of a return has ended.
func (c *mirrorReturnCmd) conclude(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.ReturnStatus, err error) error {
	if err == nil && ctx.Err() == nil {
		st, err = c.awaitDeparture(ctx, s, cl, st)
	}
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return fmt.Errorf("%w; the return continues on the cluster: see `%s`", err, c.runnable("tidemark mirror return "+c.Name+" --status"))
	}
	switch err := c.printReturn(ctx, s, cl, c.withCounts(ctx, cl, st)); {
	case err != nil:
		return err
	case st.Halted != "" && st.Phase == meta.ReturnAborting:
		return errors.New("the abort has halted; with --force, it changes nothing at Kafka")
	case st.Halted != "":
		return errors.New("the return has halted; fix the cause and repeat the command, or add --abort")
	case st.Phase == meta.ReturnAborted && !c.Abort:
		return errors.New("the return was aborted")
	}
	return leftBehind(&st)
}
