package host

import (
	"context"
	"io"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// VaultWriter is the vault, as far as a return to Kafka writes to it.
type VaultWriter interface {
	Import(r log.Removal, fill func(io.Writer) error) (id string, err error)
	NoteReplay(id string, r vault.Replay) error
	NoteAtKafka(id string, at vault.AtKafka) error
	NoteRetries(id string, r vault.Retries) error
	NoteTruncated(id string, t vault.Truncated) error
	EntriesOf(tp types.TopicPartition) []vault.Entry
	Batches(id string, visit func(h *batch.Header, raw []byte) error) error
	LastCommitted(id string) (raw []byte, err error)
	Usage() vault.Usage
	FreeBytes() (int64, error)
	Purge(id string) error
	Supersede(id string, earlier []vault.Entry) error
	OnChange(f func()) (cancel func())
}

// GroupTable lists the groups that this node coordinates.
type GroupTable interface {
	List(ctx context.Context, states, groupTypes []string) ([]group.Listing, errcode.Code)
	Offsets(ctx context.Context, group string) ([]group.OffsetEntry, errcode.Code)
}

// Clients are the applications that are connected to this node (handover.Service).
type Clients interface {
	Connected() []clients.Client
	Uses(selected func(topic string) bool) []clientinfo.Use
	Reconnect(mirror string)
	Unprepared(mirror string) (pending, failed []clients.Client)
	CountConsumers(mirror string) (members, fetchers map[string]int)
}
