package telemetry

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// etcdMetrics show whether a slow disk disturbs the embedded metadata quorum.
var etcdMetrics = []string{
	"etcd_server_leader_changes_seen_total",
	"etcd_disk_wal_fsync_duration_seconds",
	"etcd_disk_backend_commit_duration_seconds",
}

// gatherEtcd takes etcdMetrics from the process's default registry, which is the only one that etcd uses.
func gatherEtcd() ([]*dto.MetricFamily, error) {
	all, err := prometheus.DefaultGatherer.Gather()
	return slices.DeleteFunc(all, func(f *dto.MetricFamily) bool { return !slices.Contains(etcdMetrics, f.GetName()) }), err
}
