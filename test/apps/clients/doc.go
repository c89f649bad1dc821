// Package clients keeps applications of several client libraries running through a failover, a
// switchover and a return, and checks what they wrote and read. See docs/routing.md.
//
// The applications are written once, here. Each library runs in a driver process (see drivers)
// that takes one request per line on standard input:
//
//	NAME open KIND TOPIC ID    KIND is plain, idempotent, transactional, classic, consumer, assigned, share,
//	                           streams, orders, orders-group or tally
//	NAME send PARTITION VALUE
//	NAME begin|commit|abort
//	NAME load SHAPE...         a Java producer writes by itself until finish; see Load.java
//	NAME finish
//
// NAME is also the client id, and ID the transactional id, group or application id. Other settings
// keep their defaults. A driver writes one event per line:
//
//	NAME done OUTCOME TEXT     after each request but send; OUTCOME is ok, retry, error or unknown
//	NAME acked VALUE
//	NAME failed VALUE TEXT
//	NAME read VALUE            also for a sample of a load's acknowledged records
//	NAME sent COUNT            after finish
//	NAME error TEXT            an error that a consumer or Streams reported
//
// A driver's arguments are the bootstrap address and, for SASL_SSL, a CA file, a user and a password.
package clients
