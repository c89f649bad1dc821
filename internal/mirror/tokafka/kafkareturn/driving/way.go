package driving

import (
	"context"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// Way is how a return gets the records to Kafka. One serves all topics of a return. Any call can be interrupted, and is then
// repeated, perhaps on another node, so a way keeps what it must not forget in the stored return.
type Way interface {
	// Claim precedes every attempt at Kafka, and fails if the return may no longer change anything there. It may return a change
	// that must be stored first.
	Claim(ctx context.Context) (running.Change, error)
	// Rehearse fails if Kafka would reject a later step. Nothing has been saved or deleted yet.
	Rehearse(ctx context.Context) error
	// Prepare makes Kafka's topics ready for the records, and returns the change that stores their ids.
	Prepare(ctx context.Context) (running.Change, error)
	// Guard runs a step of the phases copying and verifying, and keeps Kafka fit for the copy meanwhile.
	Guard(ctx context.Context, run running.Step) error
	// CatchUp copies while clients write here. In the phase copying, it returns a change. In the phase verifying, it is done
	// whenever the rest fits into a cutover. With forCutover, it first does all else that need not wait for the fence.
	CatchUp(ctx context.Context, forCutover bool) (running.Advance, error)
	// Drain copies the rest, once this cluster is fenced and its transactions have ended.
	Drain(ctx context.Context) error
	// Translate turns the offsets that the plan expects at Kafka into those that the copy has there.
	Translate(ctx context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error)
	// Release proves that Kafka has all records, and lets it lead. It returns a change, and is the last step before Kafka
	// becomes the primary. The groups' offsets are committed meanwhile.
	Release(ctx context.Context) (running.Advance, error)
	// Tidy does at Kafka what can wait until the clients have moved. It returns a change, or nil if nothing is left. With a
	// limit, the clients are still waiting, and it leaves for later what would take longer or fails.
	Tidy(ctx context.Context, limit time.Duration) (running.Change, error)
	// Rejoin lets the local topics follow Kafka, which has passed the final check. Its change may be nil.
	Rejoin(ctx context.Context) (running.Change, error)
	// Halt keeps both clusters safe while the return waits for the operator. It alone gets no connection to Kafka.
	Halt(ctx context.Context) error
	// Abort undoes what the way has done at Kafka, and calls undo once Kafka's topics are final. If the metadata has been
	// restored from a backup, it writes no records or offsets.
	Abort(ctx context.Context, restored bool, undo running.UndoCutover) (running.Change, error)
}

// Cluster is what the phases need of the other nodes and services.
type Cluster struct {
	Peers  *peer.Router
	Routes localstate.Routes
	Tails  Tails
	Amend  Amend
}
