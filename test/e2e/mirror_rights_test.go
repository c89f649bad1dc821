package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestCheckNamesUsersWithoutRights(t *testing.T) {
	t.Parallel()
	ctx, source := harness.Context(t), harness.StartBroker(t)
	standby := startStandby(t, harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS;User:root"))
	source.CreateTopic(t, "t", 1, nil)
	var users []kadm.UpsertSCRAM
	for _, name := range []string{"admin", "billing", "denied", "root"} {
		users = append(users, kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"})
	}
	adm := standby.Admin(t)
	if _, err := adm.AlterUserSCRAMs(ctx, nil, users); err != nil {
		t.Fatal(err)
	}
	if _, err := adm.CreateACLs(ctx, kadm.NewACLs().Allow("User:billing").Deny("User:denied").Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)); err != nil {
		t.Fatal(err)
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	run := commandAt(t, serveAPI(t, standby).Addr())
	run("mirror wait m", 0)
	run("mirror check m", 0, "WARN users no ACL allows these users anything, and they are not super users here: User:admin, User:denied fix:")
}
