package nodecmd

import (
	"context"
	"errors"
	"log/slog"

	"tidemark/internal/config"
	"tidemark/internal/operator/console"
	"tidemark/internal/operator/convert"
)

var (
	// errResumed ends a node's run when a conversion has been undone.
	errResumed = errors.New("the conversion was undone")
	// errConverted ends the start of a node whose conversion is complete, or which was stopped while it waited.
	errConverted = errors.New("the node is converted")
)

// runAgainIfResumed runs a node until it ends for another reason than an undone conversion.
func runAgainIfResumed(ctx context.Context, run func() error) error {
	for {
		switch err := run(); {
		case errors.Is(err, errConverted), errors.Is(err, errResumed) && ctx.Err() != nil:
			return nil
		case !errors.Is(err, errResumed):
			return err
		}
	}
}

// awaitConversion serves only the steps of a conversion, and opens neither the logs nor Kafka's ports.
// A supervisor can therefore restart a converted node without harm. It always returns an error.
func awaitConversion(ctx context.Context, conversion *convert.Node, cfg *config.Broker, access console.Access,
	log *slog.Logger) error {
	defer conversion.Close()
	boot := &bootstrap{cfg: cfg}
	boot.opts.Logger = log
	if cfg.HTTPListener == "" {
		return errors.New("this node is in a conversion to Apache Kafka, and needs http.listener to complete or undo it")
	}
	if err := boot.awaitNames(ctx, hostOf(cfg.HTTPListener)); err != nil {
		return err
	}
	ln, err := console.Listen(cfg.HTTPListener)
	if err != nil {
		return err
	}
	api, err := console.ServeConversion(ln, conversion, access, log)
	if err != nil {
		return errors.Join(err, ln.Close())
	}
	select {
	case <-ctx.Done():
	case <-conversion.Ended():
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWait)
	defer cancel()
	switch err := api.Close(closing); {
	case err != nil:
		return err
	case conversion.Restarts():
		return errResumed
	}
	return errConverted
}
