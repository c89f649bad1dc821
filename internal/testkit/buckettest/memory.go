// Package buckettest has a versioned in-memory bucket that can fail as real ones do.
package buckettest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"tidemark/internal/storage/archive/bucket"
)

// ErrInjected is the error of a request that a test has made fail.
var ErrInjected = errors.New("injected fault")

// Fault is what happens to one Put.
type Fault int

// The faults.
const (
	None Fault = iota
	// Reject stores nothing.
	Reject
	// LoseResponse stores the object and returns an error.
	LoseResponse
	// ListLate stores the object, which listings leave out until Settle.
	ListLate
)

// Memory is a bucket. Its zero value is empty and works.
type Memory struct {
	mu       sync.Mutex
	objects  map[string][]*version // oldest first
	versions int
	onPut    func(name string) Fault
	requests map[string]int
}

type version struct {
	id             string
	data           []byte
	marker, hidden bool
}

// OnPut sets the function that decides the outcome of each Put. Its calls do not overlap.
func (m *Memory) OnPut(f func(name string) Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onPut = f
}

// Requests returns how often a method has been called.
func (m *Memory) Requests(method string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests[method]
}

// begin locks the bucket, and returns the function that unlocks it.
func (m *Memory) begin(method string) func() {
	m.mu.Lock()
	if m.objects == nil {
		m.objects, m.requests = map[string][]*version{}, map[string]int{}
	}
	m.requests[method]++
	return m.mu.Unlock
}

func (m *Memory) add(name string, v *version) string {
	m.versions++
	v.id = fmt.Sprint("v", m.versions)
	m.objects[name] = append(m.objects[name], v)
	return v.id
}

// Put implements bucket.Bucket.
func (m *Memory) Put(_ context.Context, name string, data []byte) (string, error) {
	defer m.begin("Put")()
	fault := None
	if m.onPut != nil {
		fault = m.onPut(name)
	}
	if fault == Reject {
		return "", ErrInjected
	}
	id := m.add(name, &version{data: slices.Clone(data), hidden: fault == ListLate})
	if fault == LoseResponse {
		return "", ErrInjected
	}
	return id, nil
}

// Settle makes listings show every object.
func (m *Memory) Settle() {
	defer m.begin("Settle")()
	for _, versions := range m.objects {
		for _, v := range versions {
			v.hidden = false
		}
	}
}

// Hide adds a delete marker, as a deletion without a version id does.
func (m *Memory) Hide(name string) {
	defer m.begin("Hide")()
	m.add(name, &version{marker: true})
}

// Corrupt flips a bit in the middle of each version of an object.
func (m *Memory) Corrupt(name string) {
	defer m.begin("Corrupt")()
	for _, v := range m.objects[name] {
		if !v.marker {
			v.data[len(v.data)/2] ^= 1
		}
	}
}

// Get implements bucket.Bucket.
func (m *Memory) Get(ctx context.Context, name, versionID string, position, size int64) ([]byte, error) {
	defer m.begin("Get")()
	for _, v := range slices.Backward(m.objects[name]) {
		if versionID != "" && v.id != versionID {
			continue
		}
		if v.marker || position+size > int64(len(v.data)) {
			break
		}
		return slices.Clone(v.data[position:][:size]), ctx.Err()
	}
	return nil, bucket.ErrNotFound
}

// Scan implements bucket.Bucket, with short pages.
func (m *Memory) Scan(_ context.Context, prefix, after string, take func([]bucket.Object, bool) bool) error {
	const pageSize = 50
	for list := m.list(prefix, after); ; list = list[pageSize:] {
		m.begin("Scan")()
		last := len(list) <= pageSize
		if !take(list[:min(pageSize, len(list))], last) || last {
			return nil
		}
	}
}

func (m *Memory) list(prefix, after string) (list []bucket.Object) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.objects)) {
		for _, v := range m.objects[name] {
			if strings.HasPrefix(name, prefix) && name > after && !v.hidden {
				list = append(list, bucket.Object{Name: name, VersionID: v.id, Size: int64(len(v.data)), DeleteMarker: v.marker})
			}
		}
	}
	return list
}

// Dirs implements bucket.Bucket.
func (m *Memory) Dirs(ctx context.Context) (dirs []string, err error) {
	objects, err := bucket.List(ctx, m, "")
	for _, o := range objects {
		if dir, _, ok := strings.Cut(o.Name, "/"); ok {
			dirs = append(dirs, dir)
		}
	}
	return slices.Compact(dirs), err
}

// Delete implements bucket.Bucket.
func (m *Memory) Delete(_ context.Context, name, versionID string) error {
	defer m.begin("Delete")()
	m.objects[name] = slices.DeleteFunc(m.objects[name], func(v *version) bool { return v.id == versionID })
	return nil
}
