package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/garbage"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/reserved"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
	"tidemark/internal/operator/convert"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

// shutdownWait bounds an orderly end; what isn't done by then is left to recovery.
const shutdownWait = 30 * time.Second

// standbyMirror is the name of the mirror that `tidemark standby` makes.
const standbyMirror = mirrorconfig.StandbyName

// Flags are the flags of a node.
type Flags struct {
	DataDir   string   `help:"Directory for logs, metadata and the vault." placeholder:"DIR"`
	Listen    string   `help:"Address of the Kafka listener for clients, which keeps its configured protocol (default 127.0.0.1:9092, plaintext)." placeholder:"HOST:PORT"`
	Advertise string   `help:"Address advertised to clients (default: --listen)." placeholder:"HOST:PORT"`
	HTTP      string   `help:"HTTP API listener (default 127.0.0.1:9644). Unauthenticated unless http.token.file is set." placeholder:"HOST:PORT"`
	NodeID    *int32   `help:"The node's id, 0 or more (default 1)." placeholder:"N"`
	Join      string   `help:"HTTP address of a node in the cluster to join on first start." placeholder:"HOST:PORT"`
	Seeds     string   `help:"HTTP addresses of the cluster's nodes, the same on each. They can start in any order." placeholder:"HOST:PORT,..."`
	Config    string   `help:"A server.properties file." type:"existingfile" placeholder:"FILE"`
	KafkaEnv  bool     `help:"Also read settings from KAFKA_* and KAFKA_CFG_* variables. TIDEMARK_* variables are always read."`
	Set       []string `help:"A setting, as in server.properties; repeatable." placeholder:"KEY=VALUE" sep:"none"`

	maintenanceFile string              // only serve has this flag
	mirrors         []mirrorconfig.Spec // the one that standby creates
}

// Resolve lays flags over --set over the environment over the file over the defaults.
func (f *Flags) Resolve() (*config.Broker, []config.Warning, error) {
	var settings []config.Setting
	if f.Config != "" {
		fromFile, err := config.FromFile(f.Config)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
		}
		settings = append(settings, fromFile...)
	}
	settings = append(settings, config.FromEnvironment(os.Environ(), f.KafkaEnv)...)
	for _, arg := range f.Set {
		one, err := config.ParseSet(arg)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
		}
		settings = append(settings, one)
	}
	flags := []struct{ flag, key, value string }{
		{"--data-dir", "log.dirs", f.DataDir},
		{"--http", "http.listener", f.HTTP},
		{"--join", "metadata.join", f.Join},
		{"--seeds", "metadata.seeds", f.Seeds},
	}
	if _, _, err := net.SplitHostPort(f.Join); f.Join != "" && err != nil {
		return nil, nil, fmt.Errorf("%w: --join %q: want HOST:PORT, the HTTP API (default port 9644) of a running node", cmdenv.ErrUsage, f.Join)
	}
	for _, addr := range []struct{ flag, value string }{{"--listen", f.Listen}, {"--advertise", f.Advertise}} {
		if addr.value == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(addr.value); err != nil {
			return nil, nil, fmt.Errorf("%w: %s %q: want HOST:PORT", cmdenv.ErrUsage, addr.flag, addr.value)
		}
	}
	if f.NodeID != nil {
		flags = append(flags, struct{ flag, key, value string }{"--node-id", "node.id", fmt.Sprint(*f.NodeID)})
	}
	for _, fl := range flags {
		if fl.value != "" {
			settings = append(settings, config.Flag(fl.flag, fl.key, fl.value))
		}
	}
	settings, providerErr := config.Expand(settings)
	addresses, closed := config.AddressFlags(settings, f.Listen, f.Advertise)
	cfg, warnings, err := config.Resolve(append(settings, addresses...))
	warnings = append(warnings, closed...)
	if err = errors.Join(providerErr, err); err != nil {
		return nil, warnings, fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	return cfg, warnings, nil
}

// node is a running broker with its HTTP API.
type node struct {
	Broker   *server.Broker
	API      *console.Server
	log      *slog.Logger
	cfg      *config.Broker
	declared []mirrorconfig.Spec
	// hasNewDisk is set if this is the node's first start on its directories.
	hasNewDisk bool
	upcoming   *reserved.Upcoming

	conversion *convert.Node
}

// Start brings a node up; the error names what is in the way.
func Start(ctx context.Context, f *Flags, s cmdenv.Streams) (*node, error) {
	cfg, warnings, err := f.Resolve()
	if err != nil {
		return nil, err
	}
	logger, err := telemetry.NewLogger(s.Err, cfg.LogLevel, cfg.LogFormat)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	for _, w := range warnings {
		logger.Warn("setting has no effect", "setting", w.String())
	}
	declared, err := declaredSpecs(cfg)
	if err != nil {
		return nil, err
	}
	specs := slices.Concat(declared, f.mirrors)
	if err := checkExposure(ctx, cfg, specs); err != nil {
		return nil, err
	}
	upcoming, err := reserved.NewUpcoming(specs)
	if err != nil {
		return nil, err
	}
	opts := server.Options{Logger: logger, Version: s.Version, Features: s.Features, Upcoming: upcoming}
	if err := harm(&opts); err != nil {
		return nil, err
	}
	access, err := apiAccess(cfg, f.maintenanceFile, logger)
	if err != nil {
		return nil, err
	}
	if err := logdir.CheckOwner(vfs.OS(), cfg); err != nil {
		return nil, err
	}
	conversion, err := convert.Open(cfg, logger)
	if err != nil {
		return nil, err
	}
	if conversion.IsPaused() {
		return nil, awaitConversion(ctx, conversion, cfg, access, logger)
	}
	limitHeap(logger)
	defer garbage.Tolerate()()
	defer garbage.Tune()()
	boot, isNew := &bootstrap{cfg: cfg, opts: opts, access: access}, hasNewDisk(cfg)
	failed := func(err error) error {
		if isNew && len(declared) > 0 {
			return errors.Join(err, markNewDisk(cfg))
		}
		return err
	}
	opened, ln, err := boot.open(ctx)
	if err != nil {
		return nil, failed(err)
	}
	n := &node{Broker: opened, cfg: cfg, log: logger, declared: declared, hasNewDisk: isNew, upcoming: upcoming, conversion: conversion}
	conversion.Attach(opened)
	access.Audit = n.Broker.Audit()
	n.registerTokenMetrics(access)
	if ln != nil {
		n.API, err = boot.starting.Serve(ln, console.Convertible(console.NodeOf(n.Broker), conversion), access, logger)
		if err != nil {
			return nil, failed(errors.Join(err, ln.Close(), n.Close()))
		}
		logger.Info("HTTP API is up", "addr", n.API.Addr())
	}
	return n, nil
}

// registerTokenMetrics exports the validity of the HTTP API's tokens.
func (n *node) registerTokenMetrics(access console.Access) {
	if access.Tokens == nil {
		return
	}
	if err := n.Broker.Metrics().Register(telemetry.TokenCollector(access.Tokens.Validity)); err != nil {
		n.log.Error("metrics are missing", "err", err)
	}
}

// apiAccess returns the admin API's certificate, tokens and allowed hosts.
func apiAccess(cfg *config.Broker, maintenanceFile string, logger *slog.Logger) (access console.Access, err error) {
	access = console.Access{CertFile: cfg.HTTPSSLKeystoreLocation, KeyFile: cfg.HTTPSSLKeyLocation, Profiling: cfg.HTTPProfiling,
		Hosts: allowedHosts(cfg), MaintenanceFile: maintenanceFile}
	if cfg.HTTPTokenFile != "" {
		access.Tokens, err = console.LoadTokens(cfg.HTTPTokenFile, cfg.HTTPReadTokenFile, logger)
	}
	return access, err
}

// Close ends the node in order: no new requests, then the broker.
func (n *node) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownWait)
	defer cancel()
	var err error
	if n.API != nil {
		err = n.API.Close(ctx)
	}
	return errors.Join(err, n.conversion.Close(), n.Broker.Close(ctx))
}

// run applies the declared mirrors, and serves until ctx ends or the broker fails.
func (n *node) run(ctx context.Context) error {
	applying, stopApplying := n.conversion.WhileServing(ctx)
	var work sync.WaitGroup
	work.Go(func() { n.applyDeclared(applying) })
	defer garbage.Tune()()
	var failed error
	select {
	case <-ctx.Done():
		n.log.Info("node is shutting down")
	case <-n.Broker.Done():
		failed = n.Broker.Health()
	case <-n.conversion.Ended():
		if n.conversion.Restarts() {
			failed = errResumed
		}
	}
	stopApplying()
	work.Wait()
	return errors.Join(failed, n.Close())
}

type ServeCmd struct {
	Flags
	MaintenanceFile string `help:"Do not start while this file exists, so that offline commands can run in the node's container." placeholder:"FILE"`
}

func (c *ServeCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := awaitMaintenance(ctx, slog.New(slog.NewTextHandler(s.Err, nil)), c.MaintenanceFile); err != nil {
		if ctx.Err() != nil {
			return nil // stopped as requested
		}
		return err
	}
	c.maintenanceFile = c.MaintenanceFile
	return runAgainIfResumed(ctx, func() error {
		n, err := Start(ctx, &c.Flags, s)
		if err != nil {
			return err
		}
		return n.run(ctx)
	})
}

type StandbyCmd struct {
	Flags
	cmdenv.Source
}

func (c *StandbyCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	return runAgainIfResumed(ctx, func() error { return c.run(ctx, s) })
}

func (c *StandbyCmd) run(ctx context.Context, s cmdenv.Streams) error {
	spec, err := c.Spec(standbyMirror, nil)
	if err != nil {
		return err
	}
	c.mirrors = []mirrorconfig.Spec{spec}
	var live *liveLine
	if s.OutTerminal {
		live = &liveLine{w: s.Err}
		s.Err = live
	}
	n, err := Start(ctx, &c.Flags, s)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(n.declared, func(d mirrorconfig.Spec) bool { return d.Name == standbyMirror }) {
		return errors.Join(fmt.Errorf("%w: the configuration declares the mirror %s; use tidemark serve, or remove mirrors.%[2]s.*", cmdenv.ErrUsage, standbyMirror), n.Close())
	}
	n.warnOfOpenListeners(spec)
	if err := n.ensureMirror(ctx, spec); err != nil {
		return errors.Join(err, n.Close())
	}
	n.upcoming.Release(spec.Name)
	return n.runStandby(ctx, live)
}

// warnOfOpenListeners reports listeners that would republish in clear text what a source encrypts or protects.
func (n *node) warnOfOpenListeners(spec mirrorconfig.Spec) {
	protocol := strings.ToUpper(spec.ClientConfig["security.protocol"])
	for _, l := range n.cfg.Listeners {
		if protocol != "" && protocol != "PLAINTEXT" && n.cfg.Protocol(l.Name) == "PLAINTEXT" {
			n.log.Warn("this listener serves a secured source's data without authentication or encryption", "listener", l.String(), "source", protocol)
		}
	}
}

// runStandby serves and tells of the first copy meanwhile.
func (n *node) runStandby(ctx context.Context, live *liveLine) error {
	told, end := n.conversion.WhileServing(ctx)
	var work sync.WaitGroup
	w := &copyWatch{log: n.log, line: live, status: func(ctx context.Context) (status.Status, error) {
		return n.Broker.Mirrors().StatusEverywhere(ctx, standbyMirror)
	}}
	work.Go(func() { w.run(told) })
	defer work.Wait()
	defer end()
	return n.run(ctx)
}

// ensureMirror creates and starts the mirror unless an earlier run of the same
// command did: a restarted standby goes on with what it has, also after a
// failover, when it is a standby no more.
func (n *node) ensureMirror(ctx context.Context, spec mirrorconfig.Spec) error {
	if err := n.createOrReconnect(ctx, spec); err != nil {
		return err
	}
	// Whoever has created the mirror may have died before starting it.
	if e, found := n.Broker.Image().Mirror(spec.Name); found && e.Record.Want != meta.WantCreated {
		return nil
	}
	return n.Broker.Mirrors().Start(ctx, spec.Name)
}

func (n *node) createOrReconnect(ctx context.Context, spec mirrorconfig.Spec) error {
	mirrors := n.Broker.Mirrors()
	st, err := mirrors.Status(ctx, spec.Name)
	switch {
	case err == nil:
		n.log.Info("using the existing mirror", "mirror", spec.Name, "state", st.State)
		words, err := mirrors.Reconnect(ctx, spec)
		for _, w := range words {
			n.log.Warn("flags differ from the mirror's stored settings", "mirror", spec.Name, "so", w)
		}
		return err
	case !errors.Is(err, status.ErrUnknownMirror):
		return err
	}
	if err := n.awaitSeedNodes(ctx); err != nil {
		return err
	}
	err = mirrors.Create(ctx, spec)
	if errors.Is(err, status.ErrExists) {
		return nil // another node with the same command line created it
	}
	return err
}
