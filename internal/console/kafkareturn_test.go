package console

import (
	"tidemark/internal/broker/mirror/kafkareturn"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
)

func (*fakeMirrors) Returns() *kafkareturn.Service { return nil }

var returnSchemas = []any{
	status.ReturnRequest{},
	status.ReturnPlan{},
	status.ReturnTopicPlan{},
	status.ReturnStatus{},
	status.ReturnProgress{},
	status.ReturnAbort{},
	status.SaveTailRequest{},
	status.SavedTails{},
	status.SavedTail{},
	status.UnfenceRequest{},
	meta.ReturnSetting{},
	meta.OffsetShift{},
}
