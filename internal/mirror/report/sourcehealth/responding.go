package sourcehealth

import (
	"context"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// overdueAfter is how long a broker may leave a ping without a response, and still be waited for by a failover.
const overdueAfter = types.Millis(2000)

// IsSilent reports whether the broker at an address has stopped responding, while another one responds.
func (w *Watcher) IsSilent(address string) bool {
	return w != nil && slices.Contains(w.silent(), address)
}

// silent returns the addresses of all such brokers.
func (w *Watcher) silent() (addresses []string) {
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	otherResponds := false
	for _, b := range w.brokers {
		if b.isSilent(now) {
			addresses = append(addresses, b.Address())
		}
		otherResponds = otherResponds || b.responds(now)
	}
	if !otherResponds {
		return nil
	}
	return addresses
}

// AreAllSilent reports whether no broker is worth a request.
func (w *Watcher) AreAllSilent() bool { return len(w.candidates()) == 0 }

// Responding returns the addresses of the brokers that respond to a ping before ctx ends. It does not ping a broker
// whose last ping is overdue.
func (w *Watcher) Responding(ctx context.Context) []string {
	brokers := w.candidates()
	addresses := make([]string, len(brokers))
	_ = clock.Each(ctx, len(brokers), len(brokers), func(i int) { // fails only if ctx ends
		if w.Client.Ping(ctx, brokers[i]) == nil {
			addresses[i] = brokers[i].Address()
		}
	})
	return slices.DeleteFunc(addresses, func(address string) bool { return address == "" })
}

func (w *Watcher) candidates() (list []source.Broker) {
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.brokers {
		if b.waitingSince == 0 || now-b.waitingSince < overdueAfter {
			list = append(list, b.Broker)
		}
	}
	return list
}
