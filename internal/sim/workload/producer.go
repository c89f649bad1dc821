package workload

import (
	"fmt"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// ClientTimeout is how long a client waits for a response.
const ClientTimeout = 1500 * time.Millisecond

// Broker is what a producer needs of the machine it sends to.
type Broker interface {
	// Address is the machine's name on the network.
	Address() string
	// Serves reports whether the broker answers requests.
	Serves() bool
	// Task runs f, which may block, in the broker's process.
	Task(f func())
}

// Producer is an idempotent producer's way to one partition: one batch at a time,
// each sent again until it is acknowledged. Whoever embeds it knows where to.
type Producer struct {
	Kernel     *kernel.Kernel
	number     int
	Partition  int32
	ProducerID types.ProducerID
	Seq        int32
	Queue      []int // records of each batch that waits
	raw        []byte
	records    int32
	Sent       int // attempts, so that a late answer is known
	busy       bool
	made       int
	Believes   types.BrokerID
	// AckedSince is when the last acknowledgement came.
	AckedSince time.Duration

	// Renew makes it another producer if it must be, or whenever it is asked for: what
	// was sent before may be there or not.
	Renew func(always bool)
	// Send makes one attempt.
	Send func()
}

// NewProducer returns an idle producer. The caller sets Renew and Send.
func NewProducer(k *kernel.Kernel, number, partition int) Producer {
	return Producer{Kernel: k, number: number, Partition: int32(partition), AckedSince: -1}
}

// Who is the producer's name on the network and in stories.
func (p *Producer) Who() string { return fmt.Sprintf("producer %d-%d", p.number, p.Partition) }

// Write orders a batch of n records.
func (p *Producer) Write(n int) {
	p.Queue = append(p.Queue, n)
	if !p.busy {
		p.busy = true
		p.Next()
	}
}

// Next makes the next batch and sends it.
func (p *Producer) Next() {
	if len(p.Queue) == 0 {
		p.busy = false
		return
	}
	p.build()
	p.Send()
}

func (p *Producer) build() {
	p.Renew(false)
	d := p.Kernel.Dice("records " + p.Who())
	p.made++
	b := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch, Producer: &batch.Producer{ID: p.ProducerID, Epoch: 0, BaseSequence: p.Seq}})
	p.records = int32(p.Queue[0])
	now := kernel.Epoch2026 + types.Millis(p.Kernel.Now/time.Millisecond)
	for i := range p.records {
		b.Append(now, fmt.Appendf(nil, "key-%d", d.IntN(8)), fmt.Appendf(nil, "%s %d.%d%0*d", p.Who(), p.made, i, 1+d.IntN(60), 0))
	}
	raw, err := b.Build()
	if err != nil {
		p.Kernel.Fail("PANIC", "build: %v", err)
		return
	}
	p.raw = raw
}

// Anew makes the batch once more, of another producer.
func (p *Producer) Anew() {
	p.Kernel.Probe("producer: begins anew")
	p.Renew(true)
	p.build()
	p.Believes = 0
}

// Attempt sends the batch to a machine, whose part produce is: it runs as a task there.
// answered is told what came of the newest attempt.
func (p *Producer) Attempt(net *kernel.Network, m Broker, produce func(raw []byte) (types.Offset, error), answered func(err error)) {
	p.Sent++
	attempt, raw := p.Sent, append([]byte(nil), p.raw...)
	net.Call(p.Who(), m.Address(), "produce", ClientTimeout, func(reply func(func())) {
		if !m.Serves() {
			return
		}
		m.Task(func() {
			_, err := produce(raw)
			reply(func() {
				if attempt == p.Sent {
					answered(err)
				}
			})
		})
	}, func() {
		if attempt == p.Sent {
			answered(wire.ErrRequestTimedOut)
		}
	})
}

// Acknowledged takes the batch off the queue.
func (p *Producer) Acknowledged() {
	p.Seq += p.records
	p.Queue = p.Queue[1:]
	p.AckedSince = p.Kernel.Now
}
