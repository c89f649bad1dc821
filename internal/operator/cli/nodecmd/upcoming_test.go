package nodecmd

import (
	"io"
	"testing"

	"tidemark/internal/broker/api"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/protocol/wire"
)

// Start returns a node that serves clients, and its mirrors are created later.
func TestNamesAreReservedBeforeTheMirrorExists(t *testing.T) {
	const unreachable = "127.0.0.1:1"
	for name, flags := range map[string]Flags{
		"standby":  {mirrors: []mirrorconfig.Spec{{Name: standbyMirror, Bootstrap: []string{unreachable}, Topics: "orders.*"}}},
		"declared": {Set: []string{"mirrors.dr.source=" + unreachable, "mirrors.dr.topics=orders.*"}},
	} {
		t.Run(name, func(t *testing.T) {
			flags.DataDir, flags.Listen, flags.HTTP = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
			flags.Set = append(flags.Set, "log.dir.reserve.bytes=0", "controlled.shutdown.enable=false")
			n, err := Start(t.Context(), &flags, cmdenv.Streams{Err: io.Discard})
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			create := func(topic string) error {
				_, err := n.Broker.Topics().Create(t.Context(),
					api.CreateTopic{Name: topic, Partitions: 1, ReplicationFactor: 1, IsAutomatic: true})
				return err
			}
			if err := create("orders"); api.CodeOf(err) != wire.ErrPolicyViolation {
				t.Errorf("creating a topic in the filter: %v", err)
			}
			if err := create("local"); err != nil {
				t.Errorf("creating a topic outside the filter: %v", err)
			}
		})
	}
}
