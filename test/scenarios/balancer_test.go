//go:build kafka

package scenarios

import (
	"errors"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/scenarios/judge"
)

// startBalancer runs the shipped HAProxy configuration in front of Kafka, and returns the nodes' settings for it.
func (r *run) startBalancer() []string {
	r.balancerAddr = ports.Address(r.t)
	r.balancer = haproxy.Start(r.t, "standby", r.routes())
	return []string{"mirror.route.hook=" + r.balancer.Hook(), "mirror.route.addresses=" + r.balancerAddr}
}

func (r *run) routes() []haproxy.Route {
	return []haproxy.Route{{Listen: r.balancerAddr, Source: []string{r.source.addr}, Standby: []string{r.node.Addr}}}
}

// misconfigureBalancer breaks the side that is not in use, so that no client notices.
func (r *run) misconfigureBalancer() {
	routes, unused := r.routes(), []string{ports.Address(r.t)}
	if r.target == r.source {
		routes[0].Standby = unused
	} else {
		routes[0].Source = unused
	}
	r.balancer.Reconfigure(routes)
}

var routeCommand = regexp.MustCompile("tidemark mirror route [^`\n]*")

// followRoute moves the addresses if an operation's result says so, and requires that they lead to the primary.
func (r *run) followRoute(result output) {
	if !r.routed {
		return
	}
	if command := routeCommand.Find(result.stdout); command != nil {
		r.must(r.runPrinted(string(command), "--yes").err())
	}
	r.await("the balancer leads to "+r.target.name, func() error {
		client, err := kgo.NewClient(clientOptions(r.balancerAddr, admin)...)
		r.must(err)
		defer client.Close()
		brokers, err := judge.Client{Client: client}.Brokers(r.ctx)
		return errors.Join(err, errorUnless(slices.Contains(brokers, r.target.addr), "it leads to %v", brokers))
	})
}
