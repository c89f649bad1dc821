package cmdenv

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
)

// Pace of progress reports: often where a person watches, rarely where lines pile up.
const (
	progressEveryTerminal = 250 * time.Millisecond
	progressEveryLine     = 10 * time.Second
)

// progress tells on standard error how far long work has come: one line that
// is drawn again on a terminal, and plain lines elsewhere.
type progress struct {
	s     Streams
	what  string
	begin time.Time
	told  time.Time
	drawn bool
}

func NewProgress(s Streams, what string) *progress {
	now := time.Now()
	return &progress{s: s, what: what, begin: now, told: now}
}

// At reports done of total bytes; total 0 means unknown.
func (p *progress) At(done, total int64) {
	now := time.Now()
	every := progressEveryLine
	if p.s.OutTerminal {
		every = progressEveryTerminal
	}
	if now.Sub(p.told) < every {
		return
	}
	p.told = now
	line := progressText(p.what, done, total, now.Sub(p.begin))
	if p.s.OutTerminal {
		fmt.Fprintf(Raw(p.s.Err), "\r\x1b[K%s", Escape(line))
		p.drawn = true
		return
	}
	fmt.Fprintln(p.s.Err, line)
}

// End leaves the line that was drawn.
func (p *progress) End() {
	if p.drawn {
		fmt.Fprintln(p.s.Err)
	}
	p.drawn = false
}

// progressText says how far, how fast and how long to go.
func progressText(what string, done, total int64, took time.Duration) string {
	rate := float64(done) / max(took.Seconds(), 0.001)
	line := fmt.Sprintf("%s: %s, %s/s", what, BytesText(done), BytesText(int64(rate)))
	if total <= 0 {
		return line
	}
	line = fmt.Sprintf("%s: %s of %s (%.0f%%), %s/s", what, BytesText(done), BytesText(total), 100*float64(done)/float64(total), BytesText(int64(rate)))
	if rate > 0 && done < total {
		line += ", " + time.Duration(float64(total-done)/rate*float64(time.Second)).Round(time.Second).String() + " to go"
	}
	return line
}

// Watch calls f at once and then every interval until it is done, fails, or ctx ends. After a slow
// call it pauses for as long as the call took, up to slowPollPauseMax, so that it cannot keep a node busy.
func Watch(ctx context.Context, interval time.Duration, f func() (done bool, err error)) error {
	for {
		began := time.Now()
		done, err := f()
		if done || err != nil {
			return err
		}
		took := time.Since(began)
		if clock.Sleep(ctx, max(max(interval, 50*time.Millisecond)-took, min(took, slowPollPauseMax))) != nil {
			return nil
		}
	}
}

const slowPollPauseMax = 5 * time.Second
