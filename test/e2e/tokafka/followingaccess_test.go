package tokafka

import (
	"bytes"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

var (
	secured = layout{kafka: withAuthorizer, here: withAuthorizer}
	// openToOthers accepts that a resource's first ACL takes it from everyone else.
	openToOthers = status.ReturnRequest{Accept: []string{"lockout"}}
)

// grantRequest lets a user write to a topic of that name.
func grantRequest(user string) *kmsg.CreateACLsRequest {
	return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: user, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}
}

func (b *node) grant(user string) {
	b.t.Helper()
	response, err := grantRequest(user).RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	check(b.t, kerr.ErrorForCode(response.Results[0].ErrorCode))
}

func (b *node) revoke(user string) {
	b.t.Helper()
	filter := kadm.NewACLs().Topics(user).Allow("User:" + user).AllowHosts().Operations(kadm.OpWrite).
		ResourcePatternType(kadm.ACLPatternLiteral)
	results, err := b.admin.DeleteACLs(b.t.Context(), filter)
	if err != nil || len(results) != 1 || len(results[0].Deleted) != 1 {
		b.t.Fatalf("revoking %s: %+v, %v", user, results, err)
	}
}

func (b *node) hasGrant(user string) bool {
	for e := range b.Image().ACLs().All() {
		if e.Record.Binding().Principal == "User:"+user {
			return true
		}
	}
	return false
}

// quotaRequest removes the quota if the rate is 0.
func quotaRequest(user string, rate float64) *kmsg.AlterClientQuotasRequest {
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: rate, Remove: rate == 0}},
	}}}
}

func (b *node) setQuota(user string, rate float64) {
	b.t.Helper()
	response, err := quotaRequest(user, rate).RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	check(b.t, kerr.ErrorForCode(response.Entries[0].ErrorCode))
}

func (b *node) quotaOf(user string) string {
	for e := range b.Image().EntityConfigs() {
		if name, _ := e.ID.User.Name(); name == user {
			return e.Record.Configs["producer_byte_rate"]
		}
	}
	return ""
}

// setPassword removes the credential if the password is empty.
func (b *node) setPassword(user string, mechanism kadm.ScramMechanism, password string) {
	b.t.Helper()
	var set []kadm.UpsertSCRAM
	remove := []kadm.DeleteSCRAM{{User: user, Mechanism: mechanism}}
	if password != "" {
		set, remove = []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: 4096, Password: password}}, nil
	}
	results, err := b.admin.AlterUserSCRAMs(b.t.Context(), remove, set)
	check(b.t, err)
	check(b.t, results.Error())
}

func (b *node) credentialOf(user, mechanism string) meta.ScramRecord {
	if e, exists := b.Image().Scram(meta.ScramID{User: user, Mechanism: mechanism}); exists {
		return *e.Record
	}
	return meta.ScramRecord{}
}

// stayWithRights fails over a Kafka with two topics, and with users whose rights changeRights changes.
func (p *pair) stayWithRights() {
	p.kafka.grant("revoked")
	p.kafka.setQuota("raised", 1000)
	p.kafka.setQuota("freed", 1000)
	p.kafka.setPassword("removed", kadm.ScramSha512, "old") // this cluster never gets it
	for _, user := range []string{"removed", "rotated"} {
		p.kafka.setPassword(user, kadm.ScramSha256, "old")
	}
	for _, topic := range []string{"orders", "payments"} {
		p.kafka.createTopic(topic, 1, nil)
	}
	p.startMirror("orders", "payments")
	await(p.t, "the rights are mirrored", func() bool { return p.here.hasGrant("revoked") && p.here.quotaOf("freed") != "" })
	for _, user := range []string{"removed", "rotated"} {
		p.here.setPassword(user, kadm.ScramSha256, "old")
	}
	p.failOver()
}

func (p *pair) changeRights() {
	p.here.revoke("revoked")
	p.here.grant("granted")
	p.here.setQuota("raised", 2000)
	p.here.setQuota("freed", 0)
	p.here.setPassword("removed", kadm.ScramSha256, "")
	p.here.setPassword("rotated", kadm.ScramSha256, "new")
	p.here.setPassword("added", kadm.ScramSha256, "new")
}

// wantRightsChanged requires the effects of changeRights on both clusters, after the mirror has had time to undo them.
func (p *pair) wantRightsChanged() {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	time.Sleep(2 * time.Minute) // several rounds of the mirror, in virtual time
	for name, b := range map[string]*node{"Kafka": p.kafka, "the standby": p.here} {
		if b.hasGrant("revoked") || !b.hasGrant("granted") || b.quotaOf("raised") != "2000" || b.quotaOf("freed") != "" {
			p.t.Errorf("%s has the grants %t and %t, and the quotas %q and %q", name,
				b.hasGrant("revoked"), b.hasGrant("granted"), b.quotaOf("raised"), b.quotaOf("freed"))
		}
		if b.credentialOf("removed", meta.ScramSHA256).User != "" || b.credentialOf("removed", meta.ScramSHA512).User != "" {
			p.t.Errorf("%s keeps the removed user", name)
		}
	}
	for _, user := range []string{"rotated", "added"} {
		here, atKafka := p.here.credentialOf(user, meta.ScramSHA256), p.kafka.credentialOf(user, meta.ScramSHA256)
		if here.User == "" || !bytes.Equal(here.StoredKey, atKafka.StoredKey) || here.SaltedPassword != nil {
			p.t.Errorf("user %s has another password at Kafka, or none, or its salted password is still stored", user)
		}
	}
}

func TestRightsThatChangeDuringTheStayReachKafka(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		if p.here.credentialOf("rotated", meta.ScramSHA256).SaltedPassword != nil {
			t.Error("a standby stores a salted password")
		}
		p.changeRights()
		wantText(t, p.preview(openToOthers).Message, "REMOVES at Kafka the SCRAM credentials")
		p.startReturn(openToOthers)
		p.wantRightsChanged()
	})
}

func TestASaltedPasswordIsErasedWhenTheStayEndsWithoutAReturn(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*pair) error{
		"by a rollback": func(p *pair) error {
			rollback := status.PreviewRequest{Rollback: true}
			plan, err := p.here.Mirrors().Preview(p.t.Context(), mirror, rollback)
			check(p.t, err)
			_, err = p.here.Mirrors().Failback(p.t.Context(), mirror, status.FailbackRequest{PreviewRequest: rollback, Plan: plan.Plan})
			return err
		},
		"with the mirror": func(p *pair) error { return p.here.Mirrors().Delete(p.t.Context(), mirror) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, secured, func(t *testing.T, p *pair) {
				p.stayWithRights()
				p.here.setPassword("added", kadm.ScramSha256, "new")
				isErased := func() bool { return p.here.credentialOf("added", meta.ScramSHA256).SaltedPassword == nil }
				p.restartStandby()
				time.Sleep(time.Minute) // in virtual time
				if isErased() {
					t.Fatal("the salted password was erased during the stay")
				}
				check(t, end(p))
				await(t, "the salted password is erased", isErased)
				if p.here.credentialOf("added", meta.ScramSHA256).StoredKey == nil {
					t.Error("the credential is gone")
				}
			})
		})
	}
}

func TestASaltedPasswordOutlastsTheFenceOfAnAbortedReturn(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.startReturn(status.ReturnRequest{Topics: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.here.setPassword("added", kadm.ScramSha256, "new")
		p.here.commit("readers", "payments", 0)
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.OffsetCommit}
		})
		p.startReturn(status.ReturnRequest{NoCarry: true})
		await(t, "payments is fenced", func() bool { return !p.here.isWritable("payments") })
		time.Sleep(5 * time.Second) // in virtual time
		p.front.Intercept(nil)
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		if p.here.credentialOf("added", meta.ScramSHA256).SaltedPassword == nil {
			t.Error("the next return could not carry the password")
		}
	})
}

func TestRightsThatChangeDuringTheCopyReachKafka(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.here.grant("shortlived")
		p.copyOnly(openToOthers)
		p.changeRights()
		p.here.revoke("shortlived")
		p.startReturn(status.ReturnRequest{})
		p.wantRightsChanged()
		if p.kafka.hasGrant("shortlived") {
			t.Error("Kafka keeps an ACL that the return has given it, and that was revoked since")
		}
	})
}

func (p *pair) failListingUsers() {
	respondTo(p, kmsg.DescribeUserSCRAMCredentials, func(r *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
		response := r.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
		response.ErrorCode = kerr.UnknownServerError.Code
		return response
	})
}

func TestNoPlanLeavesOutChangedUsersThatItCannotCompare(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.changeRights()
		p.failListingUsers()
		if plan, err := p.here.Mirrors().Returns().Preview(t.Context(), mirror, openToOthers); err == nil {
			t.Errorf("the preview has the plan %q", plan.Plan)
		}
		p.endFaults()
		p.startReturn(openToOthers)
		p.wantRightsChanged()
	})
}

func TestAnAmendmentWaitsUntilItCanReadKafkasUsers(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.copyOnly(openToOthers)
		p.failListingUsers()
		p.changeRights()
		time.Sleep(time.Minute) // in virtual time
		p.endFaults()
		p.startReturn(status.ReturnRequest{})
		p.wantRightsChanged()
	})
}

func TestAHarmfulChangeHaltsTheReturnUntilItIsAccepted(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithOrders(nil)
		p.copyOnly(status.ReturnRequest{})
		p.here.grant("alice")
		p.startReturn(status.ReturnRequest{})
		wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltChange).Halted}, "--accept lockout")
		if p.kafka.hasGrant("alice") {
			t.Error("Kafka has got the ACL")
		}
		p.here.produce("orders", "d")
		p.startReturn(openToOthers)
		p.awaitEnd(meta.ReturnDone, "")
		if !p.kafka.hasGrant("alice") {
			t.Error("Kafka lacks the ACL")
		}
	})
}

func TestChangesBetweenPartialReturnsReachKafka(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.kafka.createTopic("gone", 1, nil)
		p.kafka.produce("gone", "a")
		p.kafka.createTopic("read", 1, nil)
		p.kafka.commit("readers", "read", 0)
		p.stayWithRights()
		p.startReturn(status.ReturnRequest{Topics: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.changeRights()
		p.here.deleteTopic("gone")
		_, err := p.here.admin.DeleteGroup(t.Context(), "readers")
		check(t, err)
		p.here.setDefault("log.retention.ms", year)
		time.Sleep(2 * time.Minute) // several rounds of the mirror, in virtual time
		if p.here.hasGrant("revoked") || p.here.quotaOf("freed") != "" || p.here.hasTopic("gone") {
			t.Error("the mirror has undone a change")
		}
		p.startReturn(openToOthers)
		p.wantRightsChanged()
		p.kafka.wantOffset("readers", "read", -1)
		if p.kafka.hasTopic("gone") || p.kafka.Config().Topic(p.kafka.settingsOf("payments")).RetentionMs != 31536000000 {
			t.Error("Kafka keeps the deleted topic, or lacks the default")
		}
		p.kafka.grant("revoked")
		await(t, "the mirror follows Kafka again", func() bool { return p.here.hasGrant("revoked") })
	})
}

func TestAStayBetweenReturnsEndsOnlyOnPurpose(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.startReturn(status.ReturnRequest{Topics: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.changeRights()
		if _, err := p.here.admin.DeleteTopic(t.Context(), "payments"); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("deleting the last topic to return: %v", err)
		}
		rollback := status.FailbackRequest{PreviewRequest: status.PreviewRequest{Topics: []string{"payments"}, Rollback: true}}
		preview, err := p.here.Mirrors().Preview(t.Context(), mirror, rollback.PreviewRequest)
		check(t, err)
		rollback.Plan = preview.Plan
		_, err = p.here.Mirrors().Failback(t.Context(), mirror, rollback)
		check(t, err)
		p.awaitMirrored("orders", "payments")
		p.failOver()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		if p.kafka.credentialOf("removed", meta.ScramSHA256).User == "" {
			t.Error("the return has carried a change of an earlier stay, which was rolled back")
		}
	})
}

func TestPasswordsThatKafkaRejectsAreReported(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.here.setPassword("rotated", kadm.ScramSha256, "new")
		respondTo(p, kmsg.AlterUserSCRAMCredentials, func(r *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
			response := r.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
			response.Results = []kmsg.AlterUserSCRAMCredentialsResponseResult{{User: "rotated", ErrorCode: kerr.PolicyViolation.Code}}
			return response
		})
		p.startReturn(status.ReturnRequest{})
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "Kafka rejects their passwords")
	})
}

// Kafka's brokers can authenticate as a super user, which no ACL shows.
func TestAReturnNamesTheNewPasswordOfASuperUserAndDoesNotCarryIt(t *testing.T) {
	t.Parallel()
	for name, isDuringCopy := range map[string]bool{"during the stay": false, "during the copy": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, withSuperUser("rotated"), func(t *testing.T, p *pair) {
				p.stayWithRights()
				before := p.kafka.credentialOf("rotated", meta.ScramSHA256)
				if isDuringCopy {
					p.copyOnly(status.ReturnRequest{})
				}
				p.here.setPassword("rotated", kadm.ScramSha256, "new")
				if isDuringCopy {
					p.startReturn(status.ReturnRequest{})
					wantText(t, []string{p.awaitEnd(meta.ReturnVerifying, meta.HaltChange).Halted}, "--accept old-password")
				} else {
					wantText(t, p.preview(status.ReturnRequest{}).Blockers, "--accept old-password")
				}
				p.startReturn(oldPasswords("rotated"))
				ret := p.awaitEnd(meta.ReturnDone, "")
				if now := p.kafka.credentialOf("rotated", meta.ScramSHA256); !bytes.Equal(now.StoredKey, before.StoredKey) {
					t.Error("the password has changed at Kafka")
				}
				wantText(t, ret.Notes, "still work there until you change them: rotated")
				if !findings.HasLeftBehind(findings.Recorded(ret)) {
					t.Errorf("the return counts as complete: %+v", ret.Findings)
				}
			})
		})
	}
}

func TestAReturnNamesAChangedCredentialOfTheNodesOwnUser(t *testing.T) {
	settings := maps.Clone(withAuthorizer)
	settings["sasl.jaas.config"] = "org.apache.kafka.common.security.scram.ScramLoginModule required " +
		`username="rotated" password="old";`
	t.Parallel()
	for name, password := range map[string]string{"set": "new", "removed": ""} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{kafka: withAuthorizer, here: settings}, func(t *testing.T, p *pair) {
				p.stayWithRights()
				p.here.setPassword("rotated", kadm.ScramSha256, password)
				p.startReturn(oldPasswords("rotated"))
				wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "still work there until you change them: rotated")
			})
		})
	}
}

// Kafka may know that user by a PLAIN password, which a new SCRAM credential would not revoke.
func TestAReturnNamesASuperUserWhoHasNoCredentialAtKafka(t *testing.T) {
	inBubble(t, withSuperUser("added"), func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.here.setPassword("added", kadm.ScramSha256, "new")
		p.startReturn(oldPasswords("added"))
		ret := p.awaitEnd(meta.ReturnDone, "")
		if p.kafka.credentialOf("added", meta.ScramSHA256).User != "" || !findings.HasLeftBehind(findings.Recorded(ret)) {
			t.Errorf("Kafka has got the credential, or the return counts as complete: %+v", ret.Findings)
		}
	})
}

func TestAReturnRemovesNoSuperUser(t *testing.T) {
	inBubble(t, withSuperUser("removed"), func(t *testing.T, p *pair) {
		p.stayWithRights()
		p.here.setPassword("removed", kadm.ScramSha256, "")
		wantText(t, p.preview(status.ReturnRequest{}).Blockers, "remove them at Kafka yourself: removed")
	})
}

func withSuperUser(name string) layout {
	settings := maps.Clone(withAuthorizer)
	settings["super.users"] = "User:" + name
	return layout{kafka: settings, here: settings}
}
