package vfs

import (
	"container/list"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// descriptors is the table of this process. The Go runtime has already raised the soft limit.
var descriptors = func() *descriptorTable {
	limit := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // cannot fail for this resource
	return &descriptorTable{limit: int64(min(limit.Cur, 1<<30))}
}()

// descriptorTable keeps files and accepted connections within three quarters of the descriptor
// limit, by closing files that are not in use. The rest is left to etcd and outgoing connections.
//
// Locks are taken in the order names, osFile.mu, mu.
type descriptorTable struct {
	limit int64
	held  atomic.Int64 // descriptors of files and sockets
	lent  atomic.Int64 // calls of Fd that are not yet released
	// orphans counts descriptors that were reopened because their file was about to be removed.
	orphans atomic.Int64
	// evictionFailed is set once a file holds an error that only its own Sync reports.
	evictionFailed atomic.Bool

	// opening has a token for each open that has found room and may not be counted in held yet.
	// Without that bound, a burst of them could take the descriptors that etcd needs.
	opening     chan struct{}
	makeOpening sync.Once

	// names is held shared to rename or remove, and exclusively to evict or reopen, which need a
	// file's path to stay valid. So nothing waits for it while descriptors are plentiful.
	names sync.RWMutex

	mu        sync.Mutex // guards the following
	root      pathNode
	evictable list.List // of *osFile, next candidate first
}

// trim evicts files until one more descriptor fits, or all are in use.
func (t *descriptorTable) trim() {
	for t.held.Load() >= t.limit*3/4 && t.evictOne() {
	}
}

// How many passes of the eviction skip a file. After a burst of opens one pass takes no time,
// and evicting a written file costs a sync.
const (
	sparedAfterUse   = 1
	sparedAfterWrite = 2
)

// evictOne passes over the files until it finds one that has not been used recently.
func (t *descriptorTable) evictOne() bool {
	for tried := 0; ; tried++ {
		t.mu.Lock()
		if tried >= (sparedAfterWrite+1)*t.evictable.Len() {
			t.mu.Unlock()
			return false
		}
		next := t.evictable.Front()
		t.evictable.MoveToBack(next)
		t.mu.Unlock()
		if next.Value.(*osFile).evict() {
			return true
		}
	}
}

// withDescriptor runs an operation that needs a descriptor. If there is none, it frees one or
// waits for one: callers would take the error for a failed disk.
func (t *descriptorTable) withDescriptor(op func() error) error {
	t.makeOpening.Do(func() { t.opening = make(chan struct{}, max(t.limit/16, 1)) })
	t.opening <- struct{}{}
	defer func() { <-t.opening }()
	t.trim()
	for {
		if err := op(); !IsNoHandle(err) {
			return err
		}
		if !t.evictOne() {
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// SocketShare is the part of the descriptor limit that one kind of connection may take from files.
type SocketShare struct {
	divisor int64
	open    atomic.Int64
}

// The shares of Kafka connections and of the HTTP API.
var (
	KafkaSockets = &SocketShare{divisor: 2}
	HTTPSockets  = &SocketShare{divisor: 16}
)

// Limit returns the number of connections in the share.
func (s *SocketShare) Limit() int64 { return descriptors.limit / s.divisor }

// Take counts a connection and makes room for it, unless the share is used up.
func (s *SocketShare) Take() bool {
	if s.open.Add(1) > s.Limit() {
		s.open.Add(-1)
		return false
	}
	descriptors.held.Add(1)
	descriptors.trim()
	return true
}

// Release undoes a successful Take.
func (s *SocketShare) Release() {
	s.open.Add(-1)
	descriptors.held.Add(-1)
}
