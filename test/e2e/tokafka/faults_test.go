package tokafka

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/test/fixture/relay"
)

// loseKafkaIn makes Kafka unreachable once the operation has reached a phase, and returns the function that waits for that.
func (p *pair) loseKafkaIn(phase meta.ReturnPhase) (wait func()) {
	var lost atomic.Bool
	b := p.here.Broker
	p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment {
		e, _ := b.Image().Mirror(mirror)
		if ret := e.Record.Writing(); ret != nil && ret.Phase == phase {
			lost.Store(true)
		}
		return relay.Treatment{Drop: lost.Load()}
	})
	return func() { await(p.t, "the phase "+string(phase), lost.Load) }
}

// loseKafkaAfter is loseKafkaIn for the moment at which Kafka has carried out a request, before it responds.
func (p *pair) loseKafkaAfter(request kmsg.Key) (wait func()) {
	var lost atomic.Bool
	p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
		if key == request && !lost.Load() && p.operation().Committed() {
			return relay.Treatment{LoseResponse: func() { lost.Store(true) }}
		}
		return relay.Treatment{Drop: lost.Load()}
	})
	return func() { await(p.t, "a request "+request.Name(), lost.Load) }
}

func (p *pair) endFaults() { p.front.Intercept(nil) }

// restartStandby loses all that the driver and its tasks have in memory, and ends the faults.
func (p *pair) restartStandby() {
	p.here.stop()
	p.endFaults()
	p.here.start()
}

// respondTo lets a function answer requests of one kind in Kafka's place. It returns nil to pass one on.
func respondTo[R kmsg.Request](p *pair, kind kmsg.Key, respond func(R) kmsg.Response) {
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kind {
			return relay.Treatment{}
		}
		request, err := decode()
		if err != nil {
			return relay.Treatment{Drop: true}
		}
		return relay.Treatment{Response: respond(request.(R))}
	})
}

type (
	alteredResource = kmsg.IncrementalAlterConfigsRequestResource
	alteredConfig   = kmsg.IncrementalAlterConfigsRequestResourceConfig
)

// rejectSettings is a policy that fails every request with a config that it objects to.
func (p *pair) rejectSettings(with *kerr.Error, objects func(alteredResource, alteredConfig) bool) {
	respondTo(p, kmsg.IncrementalAlterConfigs, func(r *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
		response := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		for _, resource := range r.Resources {
			for _, c := range resource.Configs {
				if objects(resource, c) {
					response.Resources = append(response.Resources, kmsg.IncrementalAlterConfigsResponseResource{
						ErrorCode: with.Code, ResourceType: resource.ResourceType, ResourceName: resource.ResourceName,
					})
					return response
				}
			}
		}
		return nil
	})
}
