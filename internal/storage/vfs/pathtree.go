package vfs

import (
	"path/filepath"
	"strings"
)

// pathNode is an element of the paths of open files. The tree follows renames and removals, so
// that an evicted file can be found again. descriptorTable.mu guards it.
type pathNode struct {
	parent   *pathNode
	name     string
	children map[string]*pathNode
	files    []*osFile
}

func absolute(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name // eviction will not find the file, and leaves it open
}

// find returns the node of an absolute path, or nil if there is none and create is false.
func (n *pathNode) find(path string, create bool) *pathNode {
	for name := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		if n.children[name] == nil {
			if !create {
				return nil
			}
			n.adopt(strings.Clone(name), &pathNode{})
		}
		n = n.children[name]
	}
	return n
}

func (n *pathNode) adopt(name string, child *pathNode) {
	if n.children == nil {
		n.children = map[string]*pathNode{}
	}
	child.parent, child.name, n.children[name] = n, name, child
}

// detach takes n, which may be nil, out of the tree.
func (n *pathNode) detach() {
	if n != nil && n.parent != nil {
		delete(n.parent.children, n.name)
		n.parent.prune()
		n.parent = nil
	}
}

func (n *pathNode) prune() {
	if len(n.files)+len(n.children) == 0 {
		n.detach()
	}
}

func (n *pathNode) appendFiles(all []*osFile) []*osFile {
	if n == nil {
		return all
	}
	for _, child := range n.children {
		all = child.appendFiles(all)
	}
	return append(all, n.files...)
}

// pathOf returns where a file is now, or "" if it was removed.
func (t *descriptorTable) pathOf(o *osFile) (path string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n := o.node; n != &t.root; n = n.parent {
		if n == nil {
			return ""
		}
		path = "/" + n.name + path
	}
	return path
}

// replace runs op, which removes the name and, unless from is empty, moves from into its place.
// Evicted files under that name are reopened first, because their handles must stay readable.
func (t *descriptorTable) replace(name, from string, op func() error) error {
	if name = absolute(name); from != "" {
		from = absolute(from)
	}
	t.names.RLock()
	defer t.names.RUnlock()
	t.mu.Lock()
	doomed := t.root.find(name, false)
	files := doomed.appendFiles(nil)
	t.mu.Unlock()
	for _, o := range files {
		o.keepReadable()
	}
	if err := op(); err != nil || from == name {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	doomed.detach()
	if moved := t.root.find(from, false); from != "" && moved != nil {
		moved.detach()
		place := t.root.find(name, true)
		place.parent.adopt(place.name, moved)
		place.parent = nil
	}
	return nil
}
