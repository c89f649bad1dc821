// Package mirrorconfig validates a mirror's specification and resolves its settings, its
// topic, group and ACL filters, and its source client's configuration. It has no state.
package mirrorconfig
