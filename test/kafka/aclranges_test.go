//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/testkit/tier"
)

var rangeHosts = []string{
	"127.0.0.0/8", "127.0.0.1/32", "127.0.0.77/24", "127.000.0.0/08", "0.0.0.0/0", "127.0.0.2/31", "10.0.0.0/8",
	"::/0", "::1/128", "[::1]/64", "2001:00db8::/+032", "fe80::%1/10", "::010.0.0.0/104", "::ffff:127.0.0.0/104",
	"127.0.0.0/33", "127.0.0/8", "0127.0.0.0/8", "127.0.0.0/008", "127.0.0.0/+8", "127.0.0.0/", "::/129", "::/-0",
}

// createRangeACLs allows alice one group from each range, and denies her another. It returns the error codes.
func createRangeACLs(ctx context.Context, t *testing.T, cl *kgo.Client) []int16 {
	t.Helper()
	in := kmsg.NewPtrCreateACLsRequest()
	add := func(permission kmsg.ACLPermissionType, group, host string) {
		in.Creations = append(in.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeGroup, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			ResourceName: group, Principal: "User:alice", Host: host, Operation: kmsg.ACLOperationDescribe,
			PermissionType: permission,
		})
	}
	for _, host := range rangeHosts {
		add(kmsg.ACLPermissionTypeAllow, "allowed "+host, host)
		add(kmsg.ACLPermissionTypeAllow, "denied "+host, "*")
		add(kmsg.ACLPermissionTypeDeny, "denied "+host, host)
	}
	out, err := in.RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	return codesIn(out)
}

// groupsOfAlice returns those groups of createRangeACLs that alice may describe.
func groupsOfAlice(ctx context.Context, t *testing.T, bootstrap string) (groups []string, err error) {
	in := kmsg.NewPtrFindCoordinatorRequest()
	for _, host := range rangeHosts {
		in.CoordinatorKeys = append(in.CoordinatorKeys, "allowed "+host, "denied "+host)
	}
	out, err := in.RequestWith(ctx, client(t, bootstrap, scramOf("alice", "alices")).SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	for _, c := range out.Coordinators {
		if c.ErrorCode != kerr.GroupAuthorizationFailed.Code {
			groups = append(groups, c.Key)
		}
	}
	slices.Sort(groups)
	return groups, nil
}

func TestAddressRangesDecideAsInKafka(t *testing.T) {
	tier.Long(t)
	ctx := testContext(t, 5*time.Minute)
	kafka := guardedKafka(t)
	admin := client(t, kafka.Bootstrap(), scramOf("admin", "admins"))
	fillTopic(ctx, t, admin, "orders", 1)
	created := createRangeACLs(ctx, t, admin)
	standby, guarded := guardedStandby(t, kafka.Bootstrap())
	operator := client(t, standby.kafka)
	alice := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "alices"}
	if _, err := kadm.NewClient(operator).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{alice}); err != nil {
		t.Fatal(err)
	}
	eventually(t, time.Minute, "the standby decides as Kafka does", func() error {
		want, atKafka := groupsOfAlice(ctx, t, kafka.Bootstrap())
		got, here := groupsOfAlice(ctx, t, guarded)
		if err := firstError(atKafka, here); err != nil {
			return err
		}
		if !slices.Equal(got, want) || !slices.Contains(want, "allowed 127.0.0.0/8") {
			return fmt.Errorf("it allows %q, and Kafka %q", got, want)
		}
		return nil
	})
	if _, out, _ := standby.tidemark("mirror", "check", "standby"); strings.Contains(out, "address-ranges-") {
		t.Errorf("the check takes Kafka for too old:\n%s", out)
	}
	if got := createRangeACLs(ctx, t, operator); !slices.Equal(got, created) {
		t.Errorf("CreateAcls returns %v, and at Kafka %v", got, created)
	}
}
