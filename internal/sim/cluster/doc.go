// Package cluster simulates one cluster of production nodes (broker.Virtual) with its metadata store,
// clients and operators. Node code runs as kernel tasks and blocks as it does in production. The
// checkers know every batch that a leader wrote and every acknowledgement.
//
// System runs a cluster alone. A simulation of several clusters creates each with New and
// supplies a Host.
package cluster
