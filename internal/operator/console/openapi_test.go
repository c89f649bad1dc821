package console

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/control"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/metastore/member"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/role/switchover"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/browse"
	"tidemark/internal/operator/replay"
	"tidemark/internal/storage/vault"
)

// document is the part of OpenAPI that the tests look at.
type document struct {
	Paths      map[string]map[string]json.RawMessage `json:"paths"`
	Components struct {
		Schemas map[string]schema `json:"schemas"`
	} `json:"components"`
}

type schema struct {
	Required   []string                   `json:"required"`
	Properties map[string]json.RawMessage `json:"properties"`
}

func readDocument(t *testing.T) document {
	t.Helper()
	var d document
	if err := json.Unmarshal(openapiDocument, &d); err != nil {
		t.Fatal(err)
	}
	return d
}

// TestOpenAPIListsEveryRoute compares the document's paths with what the server answers.
func TestOpenAPIListsEveryRoute(t *testing.T) {
	d := readDocument(t)
	documented := map[string]bool{}
	for path, methods := range d.Paths {
		for method := range methods {
			documented[strings.ToUpper(method)+" "+path] = true
		}
	}
	served := map[string]bool{"GET /metrics": true}
	for _, rt := range (&Server{}).routes() {
		served[rt.method+" "+rt.path] = true
	}
	for _, route := range slices.Sorted(maps.Keys(served)) {
		if !documented[route] {
			t.Errorf("%s is served and not documented", route)
		}
	}
	for _, route := range slices.Sorted(maps.Keys(documented)) {
		if !served[route] {
			t.Errorf("%s is documented and not served", route)
		}
	}
}

// fields gives the JSON names of a struct's fields, and which are always there.
func fields(v any) (all, always []string) {
	typ := reflect.TypeOf(v)
	for i := range typ.NumField() {
		name, opts, _ := strings.Cut(typ.Field(i).Tag.Get("json"), ",")
		if name == "" || name == "-" {
			continue
		}
		all = append(all, name)
		if !strings.Contains(opts, "omit") {
			always = append(always, name)
		}
	}
	return all, always
}

// TestOpenAPISchemasAreTheTypes compares each schema with the Go type whose JSON it describes.
func TestOpenAPISchemasAreTheTypes(t *testing.T) {
	d := readDocument(t)
	f := func(name string, v any) {
		t.Helper()
		s, ok := d.Components.Schemas[name]
		if !ok {
			t.Errorf("no schema %s", name)
			return
		}
		all, always := fields(v)
		if got := slices.Sorted(maps.Keys(s.Properties)); !slices.Equal(got, slices.Sorted(slices.Values(all))) {
			t.Errorf("%s: document has %v, type has %v", name, got, all)
		}
		if got := slices.Sorted(slices.Values(s.Required)); !slices.Equal(got, slices.Sorted(slices.Values(always))) {
			t.Errorf("%s: required %v, always written %v", name, got, always)
		}
	}
	f("UserCredential", UserCredential{})
	f("UserImport", UserImport{})
	f("ImportedUser", ImportedUser{})
	f("ImportedUsers", ImportedUsers{})
	f("Topic", browse.Topic{})
	f("TopicDetail", browse.TopicDetail{})
	f("HangingTransaction", status.HangingTransaction{})
	f("ArchiveCheck", ArchiveCheck{})
	f("RebuildRequest", status.RebuildRequest{})
	f("Rebuild", status.Rebuild{})
	f("Hole", status.Hole{})
	f("RebuiltTopic", status.RebuiltTopic{})
	f("SourceRestoreRequest", status.SourceRestoreRequest{})
	f("SourceRestorePlan", status.SourceRestorePlan{})
	f("OutcomeDifference", outcome.Difference{})
	f("OutcomeChange", outcome.Change{})
	f("OutcomeCost", outcome.Cost{})
	f("SourceRestoreTopic", status.SourceRestoreTopic{})
	f("Assignment", browse.Assignment{})
	f("TopicSetting", browse.TopicSetting{})
	f("LogOffsets", browse.LogOffsets{})
	f("Group", browse.Group{})
	f("GroupOffset", browse.GroupOffset{})
	f("Summary", browse.Summary{})
	f("Sample", browse.Sample{})
	f("History", preview.History{})
	f("LogHistory", preview.LogHistory{})
	f("EpochRange", preview.EpochRange{})
	f("TimelineStart", preview.TimelineStart{})
	f("Session", Session{})
	f("ReplayRequest", ReplayRequest{})
	f("ReplayResult", replay.Result{})
	f("Problem", Problem{})
	f("Health", Health{})
	f("Cluster", Cluster{})
	f("Closed", switchover.Closed{})
	f("Spec", mirrorconfig.Spec{})
	f("Status", status.Status{})
	f("SwitchoverStatus", status.SwitchoverStatus{})
	f("Route", status.Route{})
	f("RouteRequest", status.RouteRequest{})
	f("PartitionStatus", status.PartitionStatus{})
	f("Promotion", status.Promotion{})
	f("Verdict", verdict.Verdict{})
	f("Check", verdict.Check{})
	f("RefetchRequest", refetch.Request{})
	f("RefetchResult", refetch.Result{})
	f("Refetched", Refetched{})
	f("RemovalRequest", status.RemovalRequest{})
	f("Removal", status.Removal{})
	f("RemovedItem", status.RemovedItem{})
	f("TransactionalGroup", status.TransactionalGroup{})
	f("Finding", note.Note{})
	f("Note", verdict.Note{})
	f("Loss", status.Loss{})
	f("SplitBrainAlarm", status.SplitBrainAlarm{})
	f("AlarmProducer", status.AlarmProducer{})
	f("LossSum", status.LossSum{})
	f("MirrorList", MirrorList{})
	f("SyncHealth", status.SyncHealth{})
	f("Alteration", mirror.Alteration{})
	f("Altered", mirror.Altered{})
	f("GroupSync", status.GroupSync{})
	f("MirrorGroups", MirrorGroups{})
	f("VerifyPartition", status.VerifyPartition{})
	f("Verify", status.Verify{})
	f("VerifyReport", status.VerifyReport{})
	f("VerifySummary", status.VerifySummary{})
	f("Event", status.Event{})
	f("Events", Events{})
	f("FailoverRequest", FailoverRequest{})
	f("Preview", status.Preview{})
	f("PartitionPlan", status.PartitionPlan{})
	f("PlannedCut", core.PlannedCut{})
	f("GroupPast", status.GroupPast{})
	f("PreviewRequest", status.PreviewRequest{})
	f("SwitchoverRequest", status.SwitchoverRequest{})
	f("MirrorHistory", status.History{})
	for _, v := range slices.Concat(returnSchemas, historySchemas) {
		f(reflect.TypeOf(v).Name(), v)
	}
	f("TopicsRequest", TopicsRequest{})
	f("DrillRequest", status.DrillRequest{})
	f("DrillReport", status.DrillReport{})
	f("DrillStep", status.DrillStep{})
	f("DrillPartition", status.DrillPartition{})
	f("DrillGroup", status.DrillGroup{})
	f("Drill", status.Drill{})
	f("DrillList", DrillList{})
	f("Done", Done{})
	f("VaultList", VaultList{})
	f("VaultUsage", vault.Usage{})
	f("VaultReplay", vault.Replay{})
	f("Member", member.Info{})
	f("JoinRequest", member.JoinRequest{})
	f("JoinAnswer", member.JoinAnswer{})
	f("Replaced", member.Replaced{})
	f("Addition", member.Addition{})
	f("ElectRequest", ElectRequest{})
	f("ElectResult", ElectResult{})
	f("ElectedLeader", ElectedLeader{})
	f("Outage", control.Outage{})
	f("Recovery", member.Recovery{})
	f("FeaturesRequest", FeaturesRequest{})
	f("Accepted", Accepted{})
	f("Decommissioned", Decommissioned{})
}
