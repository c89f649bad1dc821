package status

import "tidemark/internal/core/types"

// TranslateRequest asks where consumers continue at Kafka after a return or a restore.
type TranslateRequest struct {
	Offsets []StoredOffset `json:"offsets"`
}

// StoredOffset is a consumer's position: the offset of the next record to read.
type StoredOffset struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    types.Offset `json:"offset"`
}

// Translation has the translated offsets in the order of the request.
type Translation struct {
	Offsets []TranslatedOffset `json:"offsets"`
}

// TranslatedOffset is a position before and after an operation.
type TranslatedOffset struct {
	Topic       string       `json:"topic"`
	Partition   int32        `json:"partition"`
	Offset      types.Offset `json:"offset"`
	KafkaOffset types.Offset `json:"kafkaOffset"`
	// Plan and At identify the operation, which is the newest that wrote the topic.
	Plan string       `json:"plan"`
	At   types.Millis `json:"at"`
}
