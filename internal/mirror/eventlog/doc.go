// Package eventlog keeps a node's mirror events in bounded memory and passes the important
// ones to a durable sink.
package eventlog
