package cmdenv

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/protocol/source"
)

// ClientOptions say how to reach the target's Kafka address: as anybody may, or with
// what the properties file of --command-config says of TLS and log-ins.
func (t Target) ClientOptions() ([]kgo.Opt, error) {
	seeds := source.Addresses(t.Bootstrap)
	opts := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.ClientID("tidemark-cli"), kgo.DialTimeout(5 * time.Second)}
	if t.CommandConfig == "" {
		return opts, nil
	}
	cfg, err := ReadClientFile(t.CommandConfig).Config(seeds)
	if err != nil {
		return nil, fmt.Errorf("%w: --command-config: %w", ErrUsage, err)
	}
	opts = append(opts, kgo.Dialer(cfg.DialContext))
	if cfg.SASL != nil {
		opts = append(opts, kgo.SASL(cfg.SASL.Client))
	}
	return opts, nil
}

// Reach adds the address to an error of a request, and where a listener hung up
// without a word what it most likely wanted.
func (t Target) Reach(err error) error {
	if err == nil {
		return nil
	}
	var silent *kgo.ErrFirstReadEOF
	if t.CommandConfig == "" && (errors.As(err, &silent) || errors.Is(err, io.EOF)) {
		return fmt.Errorf("%s: %w; if that listener requires TLS or SASL, pass client properties with --command-config", t.Bootstrap, err)
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return fmt.Errorf("no response from %s: %w (is the node running? --bootstrap names its Kafka address)", t.Bootstrap, err)
	}
	return fmt.Errorf("%s: %w", t.Bootstrap, err)
}

// Admin connects to the target's Kafka address.
func (t Target) Admin(extra ...kgo.Opt) (*kadm.Client, func(), error) {
	cl, err := t.AdminConnection(extra...)
	if err != nil {
		return nil, nil, err
	}
	return kadm.NewClient(cl), cl.Close, nil
}

// AdminConnection returns the client behind Admin, for the requests that kadm lacks.
func (t Target) AdminConnection(extra ...kgo.Opt) (*kgo.Client, error) {
	opts, err := t.ClientOptions()
	if err != nil {
		return nil, err
	}
	cl, err := kgo.NewClient(slices.Concat(opts, []kgo.Opt{kgo.RetryTimeout(requestWait)}, extra)...)
	if err != nil {
		return nil, fmt.Errorf("%w: --bootstrap %s: %w", ErrUsage, t.Bootstrap, err)
	}
	return cl, nil
}

// The mechanisms that a user's password can be kept for. PLAIN has none of its own:
// it is checked against either.
const (
	Mechanism256 = "SCRAM-SHA-256"
	Mechanism512 = "SCRAM-SHA-512"
)

// requestWait bounds one request of a command to a broker.
const requestWait = 15 * time.Second
