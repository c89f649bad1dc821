package api

import (
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// AlterReplicaLogDirs (key 34): name the log directory of replicas (KIP-113).
//
// Behaviour
//   - Succeeds for a replica that is in the directory. One that has not arrived yet is
//     REPLICA_NOT_AVAILABLE, which kafka-reassign-partitions retries.
//   - Replicas are not moved between a node's directories: POLICY_VIOLATION.
//
// Versions
//   - 2: flexible.
func (c *Call) alterReplicaLogDirs(in *kmsg.AlterReplicaLogDirsRequest) (kmsg.Response, error) {
	dirs, homes := map[string]error{}, map[types.TopicPartition]string{}
	for _, d := range c.Partitions.LogDirs() {
		dirs[d.Path] = d.Err
		for _, p := range d.Partitions {
			homes[p.TopicPartition] = d.Path
		}
	}
	out := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for _, d := range in.Dirs {
		path := filepath.Clean(d.Dir)
		offline, known := dirs[path]
		for _, t := range d.Topics {
			to := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, n := range t.Partitions {
				code := errcode.None
				switch home, here := homes[types.TopicPartition{Topic: t.Topic, Partition: n}]; {
				case !known:
					code = errcode.LogDirNotFound
				case offline != nil:
					code = CodeOf(offline)
				case !here:
					code = errcode.ReplicaNotAvailable
				case home != path:
					code = errcode.PolicyViolation
					c.Logger.Warn("moving a replica between log directories is not supported", "topic", t.Topic, "partition", n, "from", home, "to", path)
				}
				to.Partitions = append(to.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: n, ErrorCode: int16(code)})
			}
			out.Topics = append(out.Topics, to)
		}
	}
	return out, nil
}
