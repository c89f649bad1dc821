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
		message, err := c.readRaw()
		if err != nil {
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
		if err := c.writeRaw(reply); err != nil {
			return err
		}
	}
	return nil
}

// relayRawLogin is rawLogin for a handler that lets another server authenticate the client.
func (c *conn) relayRawLogin() error {
	if err := c.awaitIdle(); err != nil {
		return err
	}
	for c.shared.RelayLogin != nil {
		message, err := c.readRaw()
		if err != nil {
			return err
		}
		reply, err := c.shared.RelayLogin(message)
		if err == nil && reply != nil {
			err = c.writeRaw(reply)
		}
		if err != nil {
			return err
		}
		c.active.Store(now())
	}
	return nil
}

func (c *conn) readRaw() ([]byte, error) {
	head, err := c.peek(4, c.server.opts.StallTimeout)
	if err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head)
	if size > loginFrameBytes {
		return nil, fmt.Errorf("%w: a message of %d bytes", errLogin, size)
	}
	if _, err := c.in.Discard(4); err != nil {
		return nil, err
	}
	message := make([]byte, size)
	return message, c.fill(message)
}

func (c *conn) writeRaw(message []byte) error {
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.server.opts.StallTimeout)); err != nil {
		return err
	}
	_, err := c.nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
	return err
}
