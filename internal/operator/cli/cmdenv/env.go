package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/operator/console"
)

// ErrUnmet marks a condition that wasn't met in time: exit code 3.
var ErrUnmet = errors.New("condition not met")

// ErrUsage marks a call that can't be understood: exit code 2.
var ErrUsage = errors.New("usage")

// Streams are where a command reads and writes, and what it knows of the terminal.
type Streams struct {
	In  io.Reader
	Out io.Writer
	Err io.Writer
	// InTerminal and OutTerminal say whether a person is at the other end.
	InTerminal, OutTerminal bool
	// Version is the program's version.
	Version string
	// Features are the levels that the node of serve and standby supports; nil: the
	// program's. Tests give those of an older program.
	Features meta.Features
}

// Target chooses the node that a command speaks to and how its answer is printed.
type Target struct {
	API           string `help:"URL of a node's HTTP API, or several separated by commas, which are tried in order." default:"http://127.0.0.1:9644" env:"TIDEMARK_API" placeholder:"http://HOST:PORT"`
	Bootstrap     string `help:"Kafka bootstrap address." default:"127.0.0.1:9092" env:"TIDEMARK_BOOTSTRAP" placeholder:"HOST:PORT"`
	CommandConfig string `help:"Kafka client properties for --bootstrap: security.protocol, sasl.* and ssl.*." env:"TIDEMARK_COMMAND_CONFIG" type:"path" placeholder:"FILE"`
	TokenFile     string `help:"File containing the HTTP API token." env:"TIDEMARK_TOKEN_FILE" type:"path" placeholder:"FILE"`
	CAFile        string `name:"ca-file" help:"PEM file of trusted CAs for an https:// API. Default: the system's." env:"TIDEMARK_CA_FILE" type:"path" placeholder:"FILE"`
	Output        string `short:"o" help:"Output format: table, wide, json or yaml." enum:"table,wide,json,yaml" default:"table"`
}

func (t Target) Client() (*console.Client, error) {
	c, err := console.NewClient(t.API, console.Credentials{TokenFile: t.TokenFile, CAFile: t.CAFile})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	return c, nil
}

// Cluster gives the client, and what the node that it asks knows of the cluster now.
func (t Target) Cluster(ctx context.Context) (*console.Client, console.Cluster, error) {
	cl, err := t.Client()
	if err != nil {
		return nil, console.Cluster{}, err
	}
	st, err := cl.Cluster(ctx)
	return cl, st, err
}

// clientOf asks another node of the cluster, at HOST:PORT, in the way in which --api is asked.
func (t Target) clientOf(hostPort string) (*console.Client, error) {
	scheme, _, _ := strings.Cut(strings.TrimSpace(t.API), "://")
	t.API = scheme + "://" + hostPort
	return t.Client()
}
