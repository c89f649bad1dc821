package console

import (
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/metastore/member"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/follow/refetch"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/browse"
	"tidemark/internal/operator/convert"
	"tidemark/internal/operator/convert/statetopics"
	"tidemark/internal/storage/vault"
)

// bodyTypes are the request and response bodies of the routes. The types of their fields are found by reflection.
// A body that is missing here fails TestOpenAPIReferencesResolve.
var bodyTypes = []any{
	Accepted{}, ArchiveCheck{}, ClientProperties{}, Cluster{}, Decommissioned{}, Done{}, DrillList{},
	ElectRequest{}, ElectResult{}, Events{}, FailoverRequest{}, FeaturesRequest{}, Health{}, ImportedUsers{},
	MirrorGroups{}, MirrorList{}, Problem{}, PropertiesText{}, Refetched{}, ReplayRequest{}, Session{},
	TopicsRequest{}, UserImport{}, VaultList{},
	browse.Summary{}, browse.TopicDetail{}, member.Addition{}, member.JoinAnswer{}, member.JoinRequest{},
	member.Replaced{}, mirror.Alteration{}, mirror.Altered{}, preview.History{},
	status.Arrivals{}, status.Description{}, status.DrillReport{}, status.DrillRequest{}, status.FailbackRequest{},
	status.FenceRequest{}, status.OpenTransactions{}, status.Preview{}, status.PreviewRequest{},
	status.PurgeRequest{}, status.Rebuild{}, status.RebuildRequest{}, status.Removal{}, status.RemovalRequest{},
	status.Restore{}, status.RestoreRequest{}, status.ReturnAbort{}, status.ReturnRequest{}, status.ReturnStatus{},
	status.RouteRequest{}, status.SaveTailRequest{}, status.SavedTails{}, status.SourceRestorePlan{},
	status.SourceRestoreRequest{}, status.SwitchoverRequest{}, status.TranslateRequest{}, status.Translation{},
	status.UnfenceRequest{}, status.VerifyReport{},
	status.TailHeader{}, status.TruncationPoints{}, status.TruncationQuery{}, status.TruncationReport{},
	status.TruncationStatus{},
	status.ReturnPlan{}, verdict.Check{}, PlanningProgress{},
}

// renamedTypes have a schema whose name is not that of the Go type.
var renamedTypes = map[string]any{
	"GuestReport": takeover.Report{}, "GuestTopicReport": takeover.TopicReport{}, "GuestObstacle": takeover.Obstacle{},
	"GuestOrders": takeover.Orders{}, "GuestTopicOrders": takeover.TopicOrders{}, "GuestOrder": takeover.Order{},
	"GuestProof": takeover.Proof{},

	"Broker":              meta.BrokerRecord{},
	"ClusterNode":         meta.NodeRecord{},
	"ConversionFindings":  convert.Findings{},
	"ConversionInventory": convert.Inventory{},
	"ConversionLog":       convert.Log{},
	"ConversionMember":    convert.Member{},
	"ConversionOutput":    convert.Output{},
	"ConversionPlacement": convert.Placement{},
	"ConversionPlan":      convert.Plan{},
	"ConversionReport":    convert.Report{},
	"ConversionRequest":   convert.Request{},
	"ConversionStatus":    convert.Status{},
	"DeliveryRun":         delivery.Run{},
	"DrillGroupOffset":    statetopics.Offset{},
	"Finding":             note.Note{},
	"GroupList":           Items[browse.Group]{},
	"LogOffsetsList":      Items[browse.LogOffsets]{},
	"Member":              member.Info{},
	"MirrorHistory":       status.History{},
	"OutcomeChange":       outcome.Change{},
	"OutcomeCost":         outcome.Cost{},
	"OutcomeDifference":   outcome.Difference{},
	"RefetchRequest":      refetch.Request{},
	"RefetchResult":       refetch.Result{},
	"ReplayResult":        replay.Result{},
	"ReviewSample":        status.Sample{},
	"SampleList":          Items[browse.Sample]{},
	"SourceOutage":        status.Outage{},
	"TopicList":           Items[browse.Topic]{},
	"VaultAtKafka":        vault.AtKafka{},
	"VaultEntry":          vault.Entry{},
	"VaultFile":           vault.FileEntry{},
	"VaultRenumbered":     vault.Renumbered{},
	"VaultReplay":         vault.Replay{},
	"VaultRetries":        vault.Retries{},
	"VaultTruncated":      vault.Truncated{},
	"VaultUsage":          vault.Usage{},
	"VaultView":           vault.EntryView{},
}
