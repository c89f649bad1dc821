package harness

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/operator/cli"
	"tidemark/internal/operator/console"
	"tidemark/internal/testkit/ports"
	"tidemark/test/process"
)

// Program is what a Process runs.
type Program struct {
	// Name is its version, as it tells it.
	Name string
	// Levels are those of FeatureMetadata that it supports.
	Levels meta.LevelRange
	// Path is an executable; empty: the test's own, which is this version and
	// supports no levels but these.
	Path string
}

// programVariable tells the test's executable that it is a node, and which.
const programVariable = "TIDEMARK_E2E_PROGRAM"

// RunProgram makes this process the node that a Process has started, and ends with
// it; in any other process it does nothing. TestMain calls it first.
func RunProgram() {
	text := os.Getenv(programVariable)
	if text == "" {
		return
	}
	p := Program{}
	if text == "current" {
		os.Exit(cli.Main(os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Version: "test"}))
	}
	if _, err := fmt.Sscanf(text, "%d-%d %s", &p.Levels.Min, &p.Levels.Max, &p.Name); err != nil {
		fmt.Fprintf(os.Stderr, "%s=%q: %v\n", programVariable, text, err)
		os.Exit(1)
	}
	os.Exit(cli.Main(os.Args[1:], cli.Streams{
		In: strings.NewReader(""), Out: os.Stdout, Err: os.Stderr, Version: p.Name, Features: meta.Features{meta.FeatureMetadata: p.Levels},
	}))
}

// Process is a process.Node that can run different programs. It keeps its directory across restarts,
// and gets new addresses with each.
type Process struct {
	*process.Node
	ID int

	settings []string
	join     string
}

// NewProcess returns a stopped node that joins the cluster of a running one, or founds a cluster if join is nil.
func NewProcess(t testing.TB, id int, join *Process, settings ...string) *Process {
	t.Helper()
	p := &Process{Node: process.NewNode(t, ""), ID: id, settings: settings}
	if join != nil {
		p.join = join.HTTP
	}
	return p
}

// Start runs a program until it serves. If it exits instead, the error holds its last line.
func (p *Process) Start(program Program) (err error) {
	if p.Starts() > 0 {
		p.Addr, p.HTTP = ports.Address(p.T), ports.Address(p.T)
	}
	p.SetCommand("serve", "--node-id", fmt.Sprint(p.ID)).Set(p.settings...)
	if p.join != "" {
		p.Args = append(p.Args, "--join", p.join)
	}
	if p.Bin, p.Env = program.Path, nil; p.Bin == "" {
		p.Env = []string{fmt.Sprintf("%s=%d-%d %s", programVariable, program.Levels.Min, program.Levels.Max, program.Name)}
		if p.Bin, err = os.Executable(); err != nil {
			return err
		}
	}
	if err := p.Node.Start(); err != nil {
		return err
	}
	return p.AwaitLog("HTTP API is up")
}

// API asks the node as an operator's command does.
func (p *Process) API() *console.Client {
	p.T.Helper()
	c, err := console.NewClient("http://"+p.HTTP, console.Credentials{})
	if err != nil {
		p.T.Fatal(err)
	}
	return c
}

// Command runs a command of this version, whichever program the node runs, and returns its exit code and output.
func (p *Process) Command(args ...string) (code int, out string) {
	p.T.Helper()
	var b bytes.Buffer
	code = cli.Main(append(args, "--api", "http://"+p.HTTP), cli.Streams{In: strings.NewReader(""), Out: &b, Err: &b, Version: "test"})
	return code, b.String()
}

// Client connects a client that is closed with the test.
func (p *Process) Client(opts ...kgo.Opt) *kgo.Client {
	p.T.Helper()
	return Connect(p.T, append([]kgo.Opt{kgo.SeedBrokers(p.Addr), kgo.ClientID("e2e"), kgo.RetryTimeout(Patience)}, opts...)...)
}

// Admin connects an admin client that is closed with the test.
func (p *Process) Admin() *kadm.Client {
	p.T.Helper()
	return kadm.NewClient(p.Client())
}

// CurrentProgram returns the environment in which the test's executable acts as this version's binary.
func CurrentProgram() []string { return []string{programVariable + "=current"} }
