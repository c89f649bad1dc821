package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/situation"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/console"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/source"
)

// departureWait is how long running clients get to leave before a return reports them.
const departureWait = 15 * time.Second

// runnable completes an advised tidemark command with the files and addresses that this one was given.
func (c *mirrorReturnCmd) runnable(command string) string {
	if command == "" {
		return ""
	}
	return c.Runnable(c.withAdminFile(command))
}

// withAdminFile puts the operator's own file into the commands that a text advises.
func (f adminFlag) withAdminFile(text string) string {
	if f.AdminConfig == "" {
		return text
	}
	return strings.ReplaceAll(text, "-config "+mirrorconfig.AdminFile, "-config "+source.ShellWord(f.AdminConfig))
}

// groupsLeftShort names the groups that a plan moves past records which no replay delivers later, or returns "".
func groupsLeftShort(p status.ReturnPlan) string {
	rebuilt := map[string]bool{}
	for _, t := range p.Topics {
		rebuilt[t.Topic] = t.Mode == meta.ModeRebuild
	}
	var groups []string
	for _, e := range p.GroupEffects {
		if e.Skips > 0 && !rebuilt[e.Topic] {
			groups = append(groups, e.Group)
		}
	}
	return verdict.Names(groups)
}

// awaitDeparture gives the clients that a return took along some time to leave, and returns the last status.
func (c *mirrorReturnCmd) awaitDeparture(ctx context.Context, s cmdenv.Streams, cl *console.Client, st status.ReturnStatus) (status.ReturnStatus, error) {
	if !st.MovedClients || len(st.Stranded) == 0 || st.RouteError != "" {
		return st, nil
	}
	printLines(s, "", fmt.Sprintf("waiting up to %s for the clients to leave for Kafka", departureWait))
	deadline := time.Now().Add(departureWait)
	err := cmdenv.Watch(ctx, time.Second, func() (done bool, err error) {
		st, err = cl.ReturnStatus(ctx, c.Name)
		return len(st.Stranded) == 0 || time.Now().After(deadline), err
	})
	return st, cmp.Or(ctx.Err(), err)
}

// leftBehind fails if a return that took clients along has not moved them.
func leftBehind(st *status.ReturnStatus) error {
	if problem, _, _ := situation.Stranded(st); problem != "" && st.MovedClients {
		return errors.New("the return is complete, but its clients have not left this cluster; repeat the command to check again")
	}
	return nil
}

// printHanging lists the transactions that hang at Kafka, with the commands for those that the return leaves.
func printHanging(s cmdenv.Streams, list []status.HangingTransaction, wide bool) error {
	if len(list) == 0 {
		return nil
	}
	table := cmdenv.Table{Columns: []string{"HANGING-IN", "PARTITION", "FIRST-OFFSET", "PRODUCER-ID", "TRANSACTIONAL-ID", "AT-COORDINATOR", "ACTION"}}
	commands := map[string][]string{}
	for _, t := range list {
		table.Rows = append(table.Rows, []string{t.Topic, fmt.Sprint(t.Partition), fmt.Sprint(t.FirstOffset), fmt.Sprint(t.Producer), cmdenv.OrDash(t.TransactionalID), cmdenv.OrDash(t.State), t.Action})
		commands[t.Action] = append(commands[t.Action], t.Command)
	}
	fmt.Fprintln(s.Err)
	err := table.Write(s.Err, wide)
	for _, kind := range [][2]string{
		{status.HangingManual, "A Kafka administrator aborts them with:"},
		{status.HangingUnproven, "If an unproven one outlasts its producer's transaction.timeout.ms, a Kafka administrator aborts it with:"},
	} {
		if len(commands[kind[0]]) > 0 {
			fmt.Fprintln(s.Err, kind[1])
		}
		for _, command := range commands[kind[0]] {
			fmt.Fprintln(s.Err, "  "+cmdenv.Escape(command))
		}
	}
	return err
}
