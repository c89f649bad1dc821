package quota

import (
	"runtime"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// maxMeasured bounds the threads that one Meter ties up in requests that wait.
const maxMeasured = 16

// Meter measures the CPU time of one kind of request. Wall time would charge clients for
// long polls and replication, and only threads have CPU clocks, so a measured request keeps its thread.
type Meter struct {
	running atomic.Int32
	average atomic.Int64
}

// Run calls f and returns its CPU time in nanoseconds, or the recent average if too many calls are running.
func (m *Meter) Run(f func()) int64 {
	if m.running.Add(1) > maxMeasured {
		m.running.Add(-1)
		f()
		return m.average.Load()
	}
	defer m.running.Add(-1)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadTime()
	f()
	used := threadTime() - before
	m.average.Add((used - m.average.Load()) / 8)
	return used
}

func threadTime() int64 {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // fails only for an unknown clock
	return t.Nano()
}
