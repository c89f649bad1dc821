//go:build kafka

package flink

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"tidemark/test/fixture/must"
)

// quickJVM favours a fast start.
var quickJVM = []string{"-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}

func java(t *testing.T, engine string, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "java", append(append([]string{"-cp", classPath(t, engine)}, quickJVM...), args...)...)
}

// engine is one process of Flink; flink/Jobs.java has its commands.
type engine struct {
	t        *testing.T
	process  *exec.Cmd
	commands io.Writer
	replies  *bufio.Scanner
}

// startEngine does not wait for the process.
func startEngine(t *testing.T) *engine {
	log, err := os.CreateTemp(t.ArtifactDir(), "flink-*.log")
	must.NoError(t, err)
	defer log.Close()
	e := &engine{t: t, process: java(t, "flink", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "--add-opens=java.base/java.util=ALL-UNNAMED", "Jobs", t.TempDir())}
	e.process.Stderr = log
	e.commands, err = e.process.StdinPipe()
	must.NoError(t, err)
	stdout, err := e.process.StdoutPipe()
	must.NoError(t, err)
	e.replies = bufio.NewScanner(stdout)
	must.NoError(t, e.process.Start())
	t.Cleanup(func() {
		if e.kill(); t.Failed() {
			text, _ := os.ReadFile(log.Name()) // only for the report
			t.Logf("end of Flink's log:\n%s", text[max(len(text)-6000, 0):])
		}
	})
	return e
}

func (e *engine) ask(words ...string) string {
	e.t.Helper()
	defer time.AfterFunc(waitLimit, func() { _ = e.process.Process.Kill() }).Stop()
	if _, err := fmt.Fprintln(e.commands, strings.Join(words, " ")); err != nil || !e.replies.Scan() {
		e.t.Fatalf("Flink failed or timed out at %q", words)
	}
	return e.replies.Text()
}

func (e *engine) kill() {
	_ = e.process.Process.Kill() // it may have exited
	_ = e.process.Wait()
}
