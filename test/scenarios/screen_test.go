//go:build kafka

package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

type situation struct{ State, Suggested, Command string }

func (r *run) situation() situation {
	var status struct{ Situation situation }
	r.mirror(&status, "status")
	return status.Situation
}

// awaitAdvice returns the command that the status prints once it suggests an operation.
func (r *run) awaitAdvice(operation string) (command string) {
	r.poll("the status suggests a "+operation, func() error {
		s := r.situation()
		command = s.Command
		return errorUnless(s.Suggested == operation, "%+v", s)
	})
	return command
}

// runPrinted runs a command as it was printed. more has only what a person would be asked for: a confirmation or consent.
func (r *run) runPrinted(command string, more ...string) output {
	return r.startPrinted(command, more...).wait()
}

// started is a command that runs in the background.
type started struct {
	*run
	args []string
	done chan struct{}
	out  output
}

// argsOf returns the arguments of a printed command.
func (r *run) argsOf(command string) []string {
	words, err := exec.Command("sh", "-c", `printf '%s\0' `+command).Output() // the shell removes the quotes
	r.must(err)
	return strings.Split(strings.TrimSuffix(string(words), "\x00"), "\x00")[1:]
}

func (r *run) startPrinted(command string, more ...string) *started {
	args := slices.Concat(r.argsOf(command), more)
	s := &started{run: r, args: args, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		code, stdout, stderr := r.node.Command(args...)
		s.out = output{code, []byte(stdout), []byte(stderr)}
	}()
	return s
}

func (s *started) wait() output {
	<-s.done
	s.node.last = fmt.Sprintf("tidemark %s\n%s\n%s", strings.Join(s.args, " "), s.out.stdout, s.out.stderr)
	if os.Getenv("TIDEMARK_SCENARIO_TRACE") != "" {
		s.t.Logf("%.3000s", s.node.last)
	}
	return s.out
}

// allPrinted returns the commands in an output that begin with some words and end their line.
func (o output) allPrinted(words string) []string {
	return regexp.MustCompile("(?m)tidemark "+words+" [^`\n]*$").FindAllString(string(o.stdout)+"\n"+string(o.stderr), -1)
}

// printed returns the last of those commands, or "".
func (o output) printed(words string) string {
	all := o.allPrinted(words)
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1]
}
