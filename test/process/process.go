//go:build linux

// Package process runs programs for tests. A Process is any program; a Node is a Tidemark node.
//
// Both keep their command line and their log across restarts, and end with the test process.
package process

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Binary is the product's, as TIDEMARK_BIN names it; without, the test fails and says what makes it.
func Binary(t testing.TB, target string) string {
	t.Helper()
	bin := os.Getenv("TIDEMARK_BIN")
	if bin == "" {
		t.Fatalf("TIDEMARK_BIN names no binary: run `make %s`", target)
	}
	return bin
}

// Process is one program.
type Process struct {
	Bin     string
	Args    []string
	Env     []string // beside the test's own
	LogFile string   // of what it prints; it grows across restarts
	// Launch starts the command; nil: as any command is started.
	Launch func(*exec.Cmd) error
	// OwnEnd is called when the process ends and nobody here has ended it; nil: nothing is.
	OwnEnd func(err error)

	mu       sync.Mutex // guards the following
	cmd      *exec.Cmd
	done     chan struct{}
	expected bool // it was ended here
	starts   int
	logStart int64 // the size of the log before the last start
	exitCode int
}

// Start runs the process unless it runs.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		return nil
	}
	log, err := os.OpenFile(p.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	if p.logStart, err = log.Seek(0, io.SeekEnd); err != nil {
		return err
	}
	cmd := exec.Command(p.Bin, p.Args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(os.Environ(), p.Env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	launch := p.Launch
	if launch == nil {
		launch = (*exec.Cmd).Start
	}
	if err := launch(cmd); err != nil {
		return err
	}
	done := make(chan struct{})
	p.cmd, p.done, p.expected = cmd, done, false
	p.starts++
	go func() {
		err := cmd.Wait()
		p.mu.Lock()
		own := !p.expected
		p.cmd, p.exitCode = nil, cmd.ProcessState.ExitCode()
		p.mu.Unlock()
		if own && p.OwnEnd != nil {
			p.OwnEnd(err)
		}
		close(done)
	}()
	return nil
}

// End sends the signal and returns when the process is gone.
func (p *Process) End(sig syscall.Signal) {
	p.mu.Lock()
	if p.cmd == nil {
		p.mu.Unlock()
		return
	}
	p.expected = true
	_ = p.cmd.Process.Signal(sig)
	done := p.done
	p.mu.Unlock()
	<-done
}

// Signal only sends it.
func (p *Process) Signal(sig syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		p.expected = p.expected || sig == syscall.SIGKILL
		_ = p.cmd.Process.Signal(sig)
	}
}

// Starts counts how often the process was started.
func (p *Process) Starts() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.starts
}

// Running reports whether there is a process.
func (p *Process) Running() bool { return p.PID() != 0 }

// PID is the system's number of the process, 0 if there is none.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// LogEnd is the end of what it printed, so many bytes at most.
func (p *Process) LogEnd(most int) string {
	raw, err := os.ReadFile(p.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(raw[max(0, len(raw)-most):])
}

// Output returns what the process has printed since it last started.
func (p *Process) Output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	raw, err := os.ReadFile(p.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(raw[min(int(p.logStart), len(raw)):])
}

// LastLine returns the last line of the log.
func (p *Process) LastLine() string {
	log := strings.TrimSpace(p.LogEnd(1 << 16))
	return log[strings.LastIndexByte(log, '\n')+1:]
}

// ExitCode returns that of the last process that ended, or -1 if a signal ended it.
func (p *Process) ExitCode() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exitCode
}

// CPUSeconds is the processor time that a process of the machine has used so far.
func CPUSeconds(t testing.TB, pid int) float64 {
	t.Helper()
	var used unix.Timespec
	clock := int32(^pid<<3 | 2) // what clock_getcpuclockid returns; /proc only counts 10 ms ticks
	if err := unix.ClockGettime(clock, &used); err != nil {
		t.Fatal(err)
	}
	return float64(used.Nano()) / 1e9
}

// ResidentMiB is a process's resident memory, without the page cache.
func ResidentMiB(t testing.TB, pid int) float64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(status)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kib, _ := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			return kib / 1024
		}
	}
	return 0
}

// ReadMiB is how much a process has read from files and sockets so far, whether it was cached or not.
func ReadMiB(t testing.TB, pid int) float64 {
	t.Helper()
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	var read float64
	if err == nil {
		_, err = fmt.Sscanf(string(counters), "rchar: %f", &read)
	}
	if err != nil {
		t.Fatal(err)
	}
	return read / (1 << 20)
}
