//go:build kafka

package kafka_test

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"tidemark/test/fixture/cluster"
)

func TestConsoleAgainstKafka(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	kafka := cluster.Start(t, cluster.Options{Authorizer: true, Users: map[string]string{"admin": "admin-pw"}})
	createTopic(ctx, t, client(t, kafka.AdminBootstrap()), "orders", 1, 1)
	cmd := exec.CommandContext(ctx, "node", "../browser/return.kafka.js")
	cmd.Env = append(os.Environ(), "SOURCE_BOOTSTRAP="+kafka.AdminBootstrap())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
