//go:build kafka

package scenarios

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/test/fixture/process"
	"tidemark/test/scenarios/judge"
	"tidemark/test/scenarios/twin"
)

// A return's preview must wait for Kafka, and must state what applications will notice.

const (
	earlyPreview   = "operator: previewed before Kafka was reachable"
	countedRepeats = "return: counted the input that an application reads again"
)

// previewEarly runs the preview that the status prints while Kafka is down, and returns that command. Kafka becomes
// reachable only after the first line of output.
func (w *twinReturn) previewEarly() (preview string) {
	w.poll("the status prints a way back", func() error {
		var status struct {
			Situation struct {
				WaysBack []struct{ Steps []struct{ Command string } }
			}
		}
		err := w.get("", &status)
		for _, way := range status.Situation.WaysBack {
			last := way.Steps[len(way.Steps)-1].Command
			if preview == "" && !strings.Contains(last, "--broker-config") {
				preview = last
			}
		}
		return errors.Join(err, errorUnless(preview != "", "it prints none"))
	})
	ctx, cancel := context.WithTimeout(w.ctx, process.Timeout)
	defer cancel()
	args := w.argsOf(strings.Replace(preview, "admin.properties", w.properties(admin), 1))
	cmd := exec.CommandContext(ctx, w.bin, args...)
	cmd.Env = append(os.Environ(), "TIDEMARK_API=http://"+w.node.HTTP)
	pipe, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	w.must(err, cmd.Start())
	screen := bufio.NewReader(pipe)
	first, _ := screen.ReadString('\n')
	w.reconnect()
	rest, _ := io.ReadAll(screen)
	_ = cmd.Wait() // it exits 1 if Kafka has a tail
	if !bytes.Contains(rest, []byte("The wait is over")) {
		w.cover("DIFFERENCE: the preview does not wait")
		w.t.Errorf("WRONG: `%s` has not waited for Kafka:\n%s%s", preview, first, rest)
	}
	w.cover(earlyPreview)
	return preview
}

// unannouncedRetries takes a topic that the return has appended to.
func (r *run) unannouncedRetries(topic string) []twin.Difference {
	const warning = "which stay in their old place too"
	preview := strings.Join(strings.Fields(string(r.twin.preview.stdout)), " ")
	if topic != r.name(retriedTopic) || strings.Contains(preview, warning) {
		return nil
	}
	return []twin.Difference{{Kind: twin.Unannounced, Subject: topic, Detail: "the append doubles retried records"}}
}

// inputAtKafka splits an application's input at its group's offset.
func (r *run) inputAtKafka(a exactlyOnce) (read, unread []judge.Record) {
	topic := r.name(a.input())
	var position int64
	r.await("the offsets of "+a.group(), func() error {
		offsets, err := r.source.client.Admin().FetchOffsets(r.ctx, r.name(a.group()))
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		committed, _ := offsets.Lookup(topic, 0)
		position = committed.At
		return errors.Join(err, committed.Err)
	})
	for _, record := range r.readLog(r.source, topic, 0).Records {
		if record.Offset < position {
			read = append(read, record)
		} else {
			unread = append(unread, record)
		}
	}
	return read, unread
}

// inputsRead returns the records at Kafka that the applications have read there. It returns nil if an abort, a crash
// or a new cluster separates Kafka's offsets from what they have read.
func (w *twinReturn) inputsRead() map[twin.ID]bool {
	if w.aborts || w.mode == toNewCluster || w.crash.happens {
		return nil
	}
	ids := map[twin.ID]bool{}
	for _, a := range w.twin.running {
		read, _ := w.inputAtKafka(a)
		for _, record := range read {
			ids[twin.IDOf(record.Header)] = true
		}
	}
	return ids
}

// checkRepeats requires the plan to have counted those records that each application now reads again.
func (w *twinReturn) checkRepeats(read map[twin.ID]bool) {
	if len(read) == 0 {
		return
	}
	var status struct {
		GroupEffects []struct {
			Group, Topic string
			Repeats      int
		}
	}
	w.must(w.get("/return", &status))
	for _, a := range w.twin.running {
		var counted, repeats int
		for _, e := range status.GroupEffects {
			if e.Group == w.name(a.group()) && e.Topic == w.name(a.input()) {
				counted += e.Repeats
			}
		}
		_, unread := w.inputAtKafka(a)
		for _, record := range unread {
			if read[twin.IDOf(record.Header)] {
				repeats++
			}
		}
		w.coverIf(repeats > 0, countedRepeats)
		if counted != repeats {
			detail := fmt.Sprintf("%s reads %d records again, and the plan counts %d", a.group(), repeats, counted)
			miscounted := twin.Difference{Kind: twin.Unannounced, Subject: w.name(a.input()), Detail: detail}
			w.wrong("after the return", miscounted)
		}
	}
}
