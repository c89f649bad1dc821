package guest

import (
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/wire"
)

// beginRawLogin passes on a SaslHandshake v0, and then the SASL messages, which have no Kafka header. Nothing marks the last of
// them, so the mechanism decides that. After a rejected handshake, the real broker would take them for requests.
func (c *connection) beginRawLogin(req *wire.Request) (*wire.Response, error) {
	body, err := req.Decode()
	if err != nil {
		return nil, err
	}
	asked, resp := body.(*kmsg.SASLHandshakeRequest), kmsg.NewPtrSASLHandshakeResponse()
	if err := c.ask(asked, resp); err != nil {
		return nil, err
	}
	if resp.ErrorCode == 0 {
		req.Conn.RelayLogin = c.rawSteps(req.Conn, strings.Clone(asked.Mechanism))
	}
	return wire.Encode(req, resp), nil
}

// rawSteps leaves a failure to the real broker, which closes its connection.
func (c *connection) rawSteps(client *wire.Conn, mechanism string) func([]byte) ([]byte, error) {
	sent := 0
	return func(message []byte) ([]byte, error) {
		sent++
		frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...)
		if isLastMessage(mechanism, sent, message) {
			client.RelayLogin = nil
		}
		if client.RelayLogin == nil && mechanism == auth.GSSAPI { // its last message has no response
			_, err := c.broker.Write(frame)
			return nil, err
		}
		reply, err := c.exchange(frame, requestTimeout)
		if err != nil {
			return nil, err
		}
		return reply[4:], nil
	}
}

func isLastMessage(mechanism string, sent int, message []byte) bool {
	switch {
	case mechanism == auth.GSSAPI: // the ticket, an empty message with mutual authentication, and the security layer
		return sent > 1 && len(message) > 0
	case strings.HasPrefix(mechanism, "SCRAM-"):
		return sent == 2
	}
	return true
}
