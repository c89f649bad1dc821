package inspect

import (
	"fmt"
	"net"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// Listeners compares a node's listeners with the one through which the mirror reaches the source.
func Listeners(node *config.Broker, src *source.Config) (notes []verdict.Note) {
	say := func(level verdict.Level, id, fix, format string, args ...any) {
		notes = append(notes, verdict.Note{Area: verdict.Listeners, Level: level, ID: id,
			Detail: fmt.Sprintf("node %d ", node.NodeID) + fmt.Sprintf(format, args...), Fix: fix})
	}
	protocol := "PLAINTEXT"
	if src.TLS != nil {
		protocol = "SSL"
	}
	if src.SASL != nil {
		protocol = "SASL_" + protocol
	}
	serves := func(ok func(listener string) bool) bool {
		return slices.ContainsFunc(node.Listeners, func(l config.Listener) bool { return node.Protocol(l.Name) == protocol && ok(l.Name) })
	}
	switch {
	case !serves(func(string) bool { return true }):
		say(verdict.Fail, "listener-protocol", "restart it with --set listeners="+protocol+"://HOST:PORT",
			"has no %s listener, which the source's clients use", protocol)
	case src.SASL != nil && src.SASL.Mechanism == "AWS_MSK_IAM":
		say(verdict.Warn, "iam", "give applications other credentials and ACLs here",
			"cannot authenticate clients with AWS IAM, and IAM policies are not copied")
	case src.SASL != nil && !serves(func(l string) bool { return slices.Contains(node.Mechanisms(l), src.SASL.Mechanism) }):
		say(verdict.Fail, "sasl-mechanism", "restart it with --set sasl.enabled.mechanisms="+src.SASL.Mechanism,
			"does not offer SASL/%s, which the source's clients use", src.SASL.Mechanism)
	case src.SASL != nil && src.SASL.Mechanism == "PLAIN" && !serves(func(l string) bool { e, _ := node.Login(l, "PLAIN"); return len(e.Prefixed("user_")) > 0 }):
		say(verdict.Warn, "plain-users",
			"give the listener the source's JAAS entry, or compare tidemark user list with it",
			"has no PLAIN users in its JAAS configuration, and the source's cannot be listed")
	case protocol == "SSL" && src.TLS.HasCertificate() && !serves(func(l string) bool { return node.ClientAuth(l) != "none" }):
		say(verdict.Fail, "client-certificates", "restart it with --set ssl.client.auth=required",
			"does not ask for the certificates that the source's clients present")
	}
	for _, l := range node.Listeners {
		if protocol == "PLAINTEXT" || node.Protocol(l.Name) != "PLAINTEXT" {
			continue
		}
		level := verdict.Fail
		if l.Host == "localhost" || net.ParseIP(l.Host).IsLoopback() {
			level = verdict.Warn
		}
		say(level, verdict.IDAbout("plaintext", l.Name, string(level)), "remove that listener, or make it "+protocol,
			"serves a %s source's data without security on %s", protocol, l)
	}
	if host, _, err := net.SplitHostPort(node.HTTPListener); err == nil && node.HTTPTokenFile == "" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		say(verdict.Fail, "admin-token", "restart it with --set http.token.file=FILE",
			"serves its admin API on %s without a token", node.HTTPListener)
	}
	if len(notes) == 0 {
		notes = []verdict.Note{{Area: verdict.Listeners, Level: verdict.Pass, Detail: protocol + " is served, as at the source"}}
	}
	return notes
}

// Disk is the state of one log directory.
type Disk struct {
	Path string
	// Free is the space left on its file system, Used the size of its logs.
	Free, Used int64
	// Fault says why it takes no writes, or why Free is unknown.
	Fault error
}

// Free space below which the disk item fails, and below which it warns.
const (
	freeLeast = 128 << 20
	freeLow   = 1 << 30
)

// Disks assesses a node's headroom. backlog is the estimated size of what it has yet to mirror.
func Disks(node types.BrokerID, disks []Disk, backlog int64) (notes []verdict.Note) {
	for _, d := range disks {
		left := d.Free - backlog/int64(len(disks))
		n := verdict.Note{Area: verdict.Disk, Level: verdict.Warn, Fix: "free space in " + d.Path + ", or grow its volume",
			Detail: fmt.Sprintf("node %d has %d MiB free for %d MiB of logs and %d MiB still to mirror", node, d.Free>>20, d.Used>>20, backlog>>20)}
		switch {
		case d.Fault != nil:
			n.Level, n.Detail = verdict.Fail, fmt.Sprintf("node %d: %s", node, phrase.Brief(d.Fault.Error()))
		case left < freeLeast:
			n.Level = verdict.Fail
		case left >= max(freeLow, d.Used/5):
			n.Level, n.Detail, n.Fix = verdict.Pass, fmt.Sprintf("node %d has %d GiB free", node, d.Free>>30), ""
		}
		notes = append(notes, n)
	}
	return notes
}
