package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestUnfenceKeepsAGrantThatTheFenceDidNotCreate(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"))
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, "a")
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 1)
	op := operate(t, standby)
	op.run("mirror", "failover", "m", "--yes")
	op.run("mirror", "fence", "m", "--yes")
	grant := kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").AllowHosts("*").Operations(kadm.OpAll)
	if _, err := src.Admin(t).CreateACLs(harness.Context(t), grant); err != nil {
		t.Fatal(err)
	}
	op.run("mirror", "fence", "m", "--yes")
	op.run("mirror", "unfence", "m", "--yes")
	if left := src.Image().ACLs().Len(); left != 1 {
		t.Errorf("the source has %d ACLs instead of the user's one", left)
	}
}
