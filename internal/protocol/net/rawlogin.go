package net

import (
	"encoding/binary"
	"fmt"
	"time"

	"tidemark/internal/protocol/wire"
	"tidemark/internal/telemetry"
)

// rawLogin completes authentication after SaslHandshake v0, when SASL messages have a length
// but no Kafka header. The reader runs it while the worker is idle. This framing cannot carry
// an error, so a failure closes the connection.
func (c *conn) rawLogin() error {
	login, opts := c.login.login, &c.server.opts
	for c.login.isPending() {
		head, err := c.peek(4, opts.StallTimeout)
		if err != nil {
			return err
		}
		size := binary.BigEndian.Uint32(head)
		if size > loginFrameBytes {
			return fmt.Errorf("%w: a message of %d bytes", errLogin, size)
		}
		if _, err := c.in.Discard(4); err != nil {
			return err
		}
		message := make([]byte, size)
		if err := c.fill(message); err != nil {
			return err
		}
		reply, err := login.Step(c.ctx, message)
		event := telemetry.LogIn{Host: c.ip, Listener: c.name}
		if event.Mechanism, event.User = login.Attempt(); err != nil {
			event.Reason = wire.ErrSaslAuthenticationFailed.String()
			opts.Audit.LogInRefused(event)
			return fmt.Errorf("%w: rejected", errLogin)
		}
		if c.active.Store(now()); !c.login.isPending() {
			if opts.Audit.LoggedIn(event); event.Mechanism == "GSSAPI" {
				break // its last message has no response
			}
		}
		if err := c.nc.SetWriteDeadline(time.Now().Add(opts.StallTimeout)); err != nil {
			return err
		}
		if _, err := c.nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...)); err != nil {
			return err
		}
	}
	return nil
}
