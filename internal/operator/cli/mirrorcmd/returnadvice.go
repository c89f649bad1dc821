package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/protocol/source"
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
	isOwed := map[string]bool{}
	for _, t := range p.Topics {
		isOwed[t.Topic] = t.OwesTail()
	}
	var groups []string
	for _, e := range p.GroupEffects {
		if e.Skips > 0 && !isOwed[e.Topic] {
			groups = append(groups, e.Group)
		}
	}
	return phrase.Names(groups)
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

// leftBehind fails if a return that took clients along has not moved them, or if Kafka lacks a topic, a group or a right.
func leftBehind(st *status.ReturnStatus) error {
	if problem, _, _ := situation.Stranded(st); problem != "" && st.MovedClients {
		return errors.New("the return is complete, but its clients have not left this cluster; repeat the command to check again")
	}
	if st.Phase == meta.ReturnAborted || st.CopyOnly && st.Phase != meta.ReturnDone { // this cluster is still the primary
		return nil
	}
	return checkComplete("return", st.Findings)
}

// checkComplete fails if the result of a return or a restore names something that it has left behind.
func checkComplete(operation string, result []note.Note) error {
	if findings.HasLeftBehind(result) {
		return fmt.Errorf("%w: the %s has ended, but has left behind what is listed as LOSS", cmdenv.ErrUnmet, operation)
	}
	return nil
}

// withAdminFiles applies withAdminFile to findings.
func (f adminFlag) withAdminFiles(notes []note.Note) []note.Note {
	each := func(texts []string) (out []string) {
		for _, text := range texts {
			out = append(out, f.withAdminFile(text))
		}
		return out
	}
	for i := range notes {
		n := &notes[i]
		n.Text, n.Action, n.Commands, n.Details = f.withAdminFile(n.Text), f.withAdminFile(n.Action), each(n.Commands),
			each(n.Details)
	}
	return notes
}
