// Package host is what every part of a mirror runs on. Node and Source are the interfaces to
// the broker and to the source cluster. Env holds what a node's mirrors share, and Link what
// the parts of one running mirror share.
package host
