package demo

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/console"
	"tidemark/internal/server"
)

const (
	watchEvery = 20 * time.Millisecond
	// mistakeTopic loses its records, for the visitor to restore.
	mistakeTopic = "orders-gzip"
)

// visit keeps both clusters running for a visitor to the console.
type visit struct {
	*story
	sourceConsole *console.Server
	sourceHTTP    string
	app           *application // nil while it is stopped
}

// live restores the source and the mirror, makes a mistake at the source, and then runs an
// application and follows the visitor until ctx ends.
func (s *story) live(ctx context.Context) error {
	v := &visit{story: s, sourceHTTP: "127.0.0.1:0"}
	defer v.stopApplication()
	defer v.closeSourceConsole()
	if err := v.startSource(ctx); err != nil {
		return err
	}
	if err := until(ctx, "undo the failover", func() error { return s.rollBack(ctx) }); err != nil {
		return err
	}
	if err := s.caughtUp(ctx, allTopics()...); err != nil {
		return err
	}
	if err := s.makeMistake(ctx); err != nil {
		return err
	}
	server, err := s.serveConsole(s.standby, "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer server.Close(ctx) // ctx has ended by then, so open requests are cut off
	s.say("\nThe source is back, the failover is undone, and an application is writing and reading %s.", groupTopic)
	s.say("  source   Kafka %s, console http://%s/", s.sourceAddr, v.sourceHTTP)
	s.say("  standby  Kafka %s, console http://%s/", s.standby.KafkaAddr(), server.Addr())
	s.say("Open the standby's console. Ctrl-C ends the demo.")
	s.say("  1. Somebody has just deleted the records of %s. Restore them under History.", mistakeTopic)
	s.say("  2. Press Enter here to stop the source, then fail over. The application continues without a restart.")
	return v.follow(ctx, linesOf(ctx, s.opts.In))
}

// linesOf signals each line of input. Its goroutine ends with the input or the process, because a read cannot be canceled.
func linesOf(ctx context.Context, in io.Reader) <-chan struct{} {
	lines := make(chan struct{})
	if in != nil {
		go func() {
			for scanner := bufio.NewScanner(in); scanner.Scan(); {
				select {
				case lines <- struct{}{}:
				case <-ctx.Done():
					return
				}
			}
		}()
	}
	return lines
}

// follow keeps the application pointed at the primary, as a load balancer would, and acts on the Enter key.
func (v *visit) follow(ctx context.Context, enter <-chan struct{}) (err error) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for failedOver := false; err == nil; {
		select {
		case <-ctx.Done():
			return nil
		case <-enter:
			err = v.nextScene(ctx, failedOver)
			continue
		case <-tick.C:
		}
		var st status.Status
		if st, err = v.standby.Mirrors().Status(ctx, mirrorName); err != nil {
			break
		}
		switch was := failedOver; {
		case st.State == status.StateStopped:
			if failedOver = true; !was && v.app != nil {
				v.app.moveTo(v.standby.KafkaAddr())
			}
		case st.State == status.StateRunning && (was || v.app == nil): // a rollback has removed what it last saw
			v.stopApplication()
			failedOver = false
			v.app, err = startApplication(ctx, v.sourceAddr, v.say)
		}
	}
	return err
}

func (v *visit) nextScene(ctx context.Context, failedOver bool) (err error) {
	if v.source != nil && !failedOver {
		v.closeSourceConsole()
		v.atSource.Close()
		err, v.source, v.atSource = v.source.Close(ctx), nil, nil
		v.say("The source is down, and the application is waiting. Fail over in the console, or press Enter to start the source.")
		return err
	}
	if v.source == nil {
		if err := v.startSource(ctx); err != nil {
			return err
		}
		v.say("The source is back.")
	}
	if failedOver {
		v.stopApplication()
		v.say("The application is stopped, so that you can undo the failover in the console. It then starts again at the source.")
	}
	return nil
}

func (v *visit) startSource(ctx context.Context) (err error) {
	if v.source, err = v.openNode(ctx, "source", v.sourceAddr); err != nil {
		return fmt.Errorf("restart the source: %w", err)
	}
	if v.atSource, err = connect(v.sourceAddr); err != nil {
		return err
	}
	if v.sourceConsole, err = v.serveConsole(v.source, v.sourceHTTP); err == nil {
		v.sourceHTTP = v.sourceConsole.Addr()
	}
	return err
}

func (v *visit) closeSourceConsole() {
	if v.sourceConsole != nil {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		_ = v.sourceConsole.Close(now) // it only reports the requests that were cut off
		v.sourceConsole = nil
	}
}

func (v *visit) stopApplication() {
	if v.app != nil {
		v.app.stop()
		v.app = nil
	}
}

func (s *story) serveConsole(node *server.Broker, address string) (*console.Server, error) {
	ln, err := console.Listen(address)
	if err != nil {
		return nil, err
	}
	server, err := console.Serve(ln, console.NodeOf(node), console.Access{}, s.logger)
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	return server, nil
}

func (s *story) rollBack(ctx context.Context) error {
	request := status.PreviewRequest{Rollback: true}
	preview, err := s.standby.Mirrors().Preview(ctx, mirrorName, request)
	if err != nil {
		return err
	}
	_, err = s.standby.Mirrors().Failback(ctx, mirrorName, status.FailbackRequest{PreviewRequest: request, Plan: preview.Plan})
	return err
}

// makeMistake deletes a topic's records at the source, and waits until the standby has noticed.
func (s *story) makeMistake(ctx context.Context) error {
	adm := kadm.NewClient(s.atSource)
	ends, err := adm.ListEndOffsets(ctx, mistakeTopic)
	if err != nil {
		return err
	}
	deleted, err := adm.DeleteRecords(ctx, ends.Offsets())
	if err = cmp.Or(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete the records of %s: %w", mistakeTopic, err)
	}
	return until(ctx, "the standby notices the deletion", func() error {
		h, err := s.standby.Mirrors().Restores().History(ctx, mirrorName)
		if err == nil && len(h.Changes) == 0 {
			err = errors.New("its history lists no change")
		}
		return err
	})
}
