// Package admin serves the requests that change cluster metadata: topics and their
// configs, elections and reassignments, ACLs, credentials and producer ids. Its types
// implement the interfaces of package api by committing the plans of core/control
// through a metadata.Session. Any node can serve them.
package admin
