// Package follow groups what keeps the standby up to date: copying records, topics, settings, ACLs and group offsets
// from the source.
//
// It may import: mirror/eventlog, mirror/host, mirror/mirrorconfig, mirror/peer, mirror/status,
// mirror/report/inspect, mirror/role/aclfence, mirror/role/sizefence.
package follow
