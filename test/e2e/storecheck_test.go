package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/metastore/etcd"
	"tidemark/internal/metastore/storetest"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// awaitQuorumItem waits until the check fails the item quorum with a text, or does not fail it if that is empty.
func awaitQuorumItem(t *testing.T, b *harness.Broker, text string) {
	t.Helper()
	await.NoErrorEvery(t, 200*time.Millisecond, harness.Patience, "the item quorum fails with "+text, func() error {
		check, err := b.Mirrors().Check(t.Context(), "m")
		must.NoError(t, err)
		failures := slices.DeleteFunc(check.Failures(), func(n verdict.Note) bool { return n.Area != verdict.Quorum })
		hasText := func(n verdict.Note) bool { return strings.Contains(n.Detail, text) }
		if slices.ContainsFunc(failures, hasText) == (text == "") {
			return fmt.Errorf("its failures are %+v", failures)
		}
		return nil
	})
}

// swapFile gives a file another's content, and returns the function that undoes that.
func swapFile(t *testing.T, name, with string) (undo func()) {
	old, errOld := os.ReadFile(name)
	next, errNext := os.ReadFile(with)
	must.NoError(t, errOld, errNext, os.WriteFile(name, next, 0o600))
	return func() { must.NoError(t, os.WriteFile(name, old, 0o600)) }
}

func setAlarm(t *testing.T, root *clientv3.Client, action etcdserverpb.AlarmRequest_AlarmAction) {
	request := &etcdserverpb.AlarmRequest{Action: action, MemberID: 1, Alarm: etcdserverpb.AlarmType_NOSPACE}
	_, err := etcdserverpb.NewMaintenanceClient(root.ActiveConnection()).Alarm(t.Context(), request)
	must.NoError(t, err)
}

func TestTheCheckTriesAnExternalEtcd(t *testing.T) {
	t.Parallel()
	const prefix = "/tidemark/"
	for name, c := range map[string]struct {
		want  string
		cause func(*testing.T, *clientv3.Client, *etcd.TLSFiles) (cure func())
	}{
		"its quota": {"cannot write", func(t *testing.T, root *clientv3.Client, _ *etcd.TLSFiles) func() {
			setAlarm(t, root, etcdserverpb.AlarmRequest_ACTIVATE)
			return func() { setAlarm(t, root, etcdserverpb.AlarmRequest_DEACTIVATE) }
		}},
		"the permission to write": {"cannot write", func(t *testing.T, root *clientv3.Client, _ *etcd.TLSFiles) func() {
			grant := func(what clientv3.PermissionType) {
				_, err := root.RoleGrantPermission(t.Context(), "tidemark", prefix, clientv3.GetPrefixRangeEnd(prefix), what)
				must.NoError(t, err)
			}
			grant(clientv3.PermissionType(clientv3.PermRead))
			return func() { grant(clientv3.PermissionType(clientv3.PermReadWrite)) }
		}},
		"the password": {"metadata.password", func(t *testing.T, root *clientv3.Client, _ *etcd.TLSFiles) func() {
			change := func(to string) {
				_, err := root.UserChangePassword(t.Context(), "tidemark", to)
				must.NoError(t, err)
			}
			change("other")
			return func() { change("secret") }
		}},
		"the trust store": {"new connection", func(t *testing.T, _ *clientv3.Client, files *etcd.TLSFiles) func() {
			return swapFile(t, files.CA, storetest.NewAuthority(t).File)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings, root, files := startUsersEtcdWithRoot(t)
			source, standby := harness.StartBroker(t), startStandby(t, settings...)
			source.CreateTopic(t, "orders", 1, nil)
			mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
			harness.Eventually(t, "the topic is mirrored", func() bool { return standby.RecordOf("orders", 0) != nil })
			awaitQuorumItem(t, standby, "")
			cure := c.cause(t, root, files)
			awaitQuorumItem(t, standby, c.want)
			cure()
			awaitQuorumItem(t, standby, "")
			_, err := standby.Mirrors().Failover(t.Context(), "m", nil)
			must.NoError(t, err)
		})
	}
}

func TestTheCheckTriesTheQuorumsCertificates(t *testing.T) {
	t.Parallel()
	own, other := storetest.NewAuthority(t), storetest.NewAuthority(t)
	trust := harness.WithSetting("metadata.ssl.truststore.location", own.File)
	key := func(file string) harness.Option { return harness.WithSetting("metadata.ssl.keystore.location", file) }
	source, first, second := harness.StartBroker(t), startStandby(t, trust, key(own.Certificate("127.0.0.1"))), own.Certificate("127.0.0.1")
	mirrorOf(t, first, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitQuorumItem(t, first, "")
	startStandby(t, trust, key(second),
		harness.WithSetting("metadata.join", serveAPI(t, first).Addr()), harness.WithSetting("node.id", "2"))
	harness.Eventually(t, "both nodes vote", func() bool { return first.Votes().Voters == 2 })
	awaitQuorumItem(t, first, "")

	undo := swapFile(t, second, other.Certificate("127.0.0.1"))
	awaitQuorumItem(t, first, "node 1 cannot open a new connection")
	awaitQuorumItem(t, first, "node 2 cannot open a new connection")
	undo()
	undo = swapFile(t, own.File, other.File)
	awaitQuorumItem(t, first, "still uses an earlier trust store")
	undo()
	awaitQuorumItem(t, first, "")
}
