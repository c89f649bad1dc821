// Package operator groups what an operator uses: the commands, the HTTP API, the web console, and the tools behind
// them. Only cmd/tidemark and tests import it.
//
// It may import: base, broker, config, core, metastore, mirror, protocol, server, sim, storage, telemetry.
package operator
