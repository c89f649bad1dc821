package manual

import "tidemark/test/fixture/relay"

// serveAsKafka starts a node behind a relay that hides Tidemark's own APIs, so that a standby
// takes it for Apache Kafka. `make kafka` runs returns against the real one.
func (h *host) serveAsKafka(flags []string) {
	public, private := h.address("9092"), h.address("19092")
	front := relay.StartAt(h.site.t, public)
	front.RenameClients()
	front.Point(private)
	h.serve(append([]string{"serve", "--listen", private, "--set=advertised.listeners=PLAINTEXT://" + public}, flags...))
}
