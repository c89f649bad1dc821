package route

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/phrase"
)

// outputKept bounds what is kept of each of the hook's output streams, and outputShown what an error quotes.
const (
	outputKept  = 4096
	outputShown = 300
)

var errKilled = errors.New("it was killed")

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	all := append(*t, p[max(0, len(p)-outputKept):]...)
	*t = all[max(0, len(all)-outputKept):]
	return len(p), nil
}

func (t tail) text() string {
	return strings.TrimSpace(phrase.Brief(string(t[max(0, len(t)-outputShown):])))
}

// runHook runs the hook and returns its standard output. At the timeout, or when ctx ends, it
// kills the hook together with the processes that it started.
func runHook(ctx context.Context, cfg config.Route, action, mirror string, sequence int64) (string, error) {
	timeout := time.Duration(cfg.TimeoutMs) * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var stdout, stderr tail
	cmd := exec.CommandContext(ctx, cfg.Hook, action, mirror, strconv.FormatInt(sequence, 10))
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // a background process, such as an SSH master, may keep the pipes open
	err := cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return string(stdout), nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		limit := "mirror.route.timeout.ms"
		if action == "status" && timeout == probeTimeout {
			limit = "the fixed limit for status"
		}
		err = fmt.Errorf("%w after %s (%s)", errKilled, timeout, limit)
	}
	if output := strings.TrimSpace(stdout.text() + " " + stderr.text()); output != "" {
		err = fmt.Errorf("%w: %s", err, output)
	}
	return "", err
}
