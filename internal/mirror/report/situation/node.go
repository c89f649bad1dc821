package situation

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

const (
	// activeFor is how long after its last request a client counts as active.
	activeFor = types.Millis(60_000)
	// brokersListed bounds the brokers in a bootstrap address.
	brokersListed = 3
)

// ActiveClients identifies the connected clients that have lately used a selected topic.
func ActiveClients(connected []clients.Client, selected func(topic string) bool, now types.Millis) (producers, consumers []string) {
	for _, c := range connected {
		if !c.MayUse(selected) {
			continue
		}
		id := c.Host + " " + c.ClientID + " " + c.TransactionalID
		if c.ProducedAt > 0 && now-c.ProducedAt < activeFor {
			producers = append(producers, id)
		}
		if c.FetchedAt > 0 && now-c.FetchedAt < activeFor {
			consumers = append(consumers, id)
		}
	}
	return producers, consumers
}

// Addresses returns the advertised addresses of the live brokers, by listener.
func Addresses(image *meta.Image) (list []status.Address) {
	for b := range image.Brokers() {
		for _, e := range b.Record.Endpoints {
			address := net.JoinHostPort(e.Host, fmt.Sprint(e.Port))
			if at := slices.IndexFunc(list, func(a status.Address) bool { return a.Listener == e.Listener }); at < 0 {
				list = append(list, status.Address{Listener: e.Listener, Protocol: e.Security, Bootstrap: address})
			} else if strings.Count(list[at].Bootstrap, ",")+1 < brokersListed {
				list[at].Bootstrap += "," + address
			}
		}
	}
	return list
}
