// Package metastore is the interface to the metadata quorum and what every use
// of it needs: transactions of compares and operations, a watch that gives
// whole revisions in order, leases, and a commit that is safe to repeat after
// an unknown outcome (R8).
//
// It owns no records and no keys (internal/core/meta does) and writes no
// consensus: metastore/etcd speaks to an etcd cluster, metastore/embed runs
// one in this process, metastore/mem is a deterministic store for tests and
// the simulator. metastore/storetest holds the conformance suite that all of
// them pass, so that nothing learns on which one it runs.
//
// It may import: base, core.
package metastore
