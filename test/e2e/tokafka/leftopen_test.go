package tokafka

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// Java keeps a connection to the standby under the id of one of Kafka's brokers, and uses it for Metadata requests.
// If it got the standby's leaders there, a producer would write to the read-only copy.

var metadataOfOrders = &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}

func afterReturnWithHook(t *testing.T, test func(*testing.T, *pair)) {
	inBubble(t, distantWithHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		test(t, p)
	})
}

// connectAsJava returns a connection to the standby, which no client library would leave open.
func (p *pair) connectAsJava() net.Conn {
	conn, err := p.network.dial(p.t.Context(), standbyAddress, 0)
	check(p.t, err)
	p.t.Cleanup(func() { _ = conn.Close() })
	hello := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "4.4.0"}
	check(p.t, exchange(conn, hello))
	return conn
}

// exchange sends a request, and discards its response.
func exchange(conn net.Conn, req kmsg.Request) error {
	_, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("producer-1")).AppendRequest(nil, req, 1))
	var size int32
	if err == nil {
		err = binary.Read(conn, binary.BigEndian, &size)
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, conn, int64(size))
	}
	return err
}

func TestTheConnectionOfJavasFirstStepEndsSoon(t *testing.T) {
	afterReturnWithHook(t, func(t *testing.T, p *pair) {
		conn := p.connectAsJava()
		check(t, exchange(conn, metadataOfOrders))
		began := time.Now()
		_, err := io.Copy(io.Discard, conn)
		if open := time.Since(began); open < 10*time.Second || open > 2*time.Minute {
			t.Errorf("the connection ends after %s: %v", open, err)
		}
	})
}

func TestNoConnectionOutlivesTheHandover(t *testing.T) {
	afterReturnWithHook(t, func(t *testing.T, p *pair) {
		time.Sleep(4 * time.Minute) // the time of the connection is what is tested
		unused := p.connectAsJava()
		time.Sleep(7 * time.Minute) // the handover has ended, and the connection has not been idle for too long
		if exchange(unused, metadataOfOrders) == nil {
			t.Error("a connection of the handover gets the standby's leaders")
		}
		check(t, exchange(p.connectAsJava(), metadataOfOrders))
	})
}

func TestAPauseDoesNotEndTheHandover(t *testing.T) {
	afterReturnWithHook(t, func(t *testing.T, p *pair) {
		check(t, p.here.Mirrors().Pause(t.Context(), mirror))
		if !p.learnsPrimary(p.as("librdkafka")) {
			t.Error("a client that comes late is kept at the standby")
		}
	})
}
