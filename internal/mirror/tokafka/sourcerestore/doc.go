// Package sourcerestore carries out a stored restore at the source, one phase at a time, and the undo that its abort may
// need. Every phase can be repeated. See docs/internals/restore-to-source.md.
package sourcerestore
