//go:build kafka

package production

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// exchange sends a request to the broker, and returns its response.
type exchange func(kmsg.Request) (kmsg.Response, error)

// startGateway stands between the standby and one broker, and returns its own address. It ends TLS, so that the
// platform can edit requests and responses. Like Kafka, it handles one request of a connection at a time.
func (s *Site) startGateway(broker string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	dial := (&net.Dialer{}).DialContext
	if s.Shape {
		id := s.ca.Issue("gateway", 24*time.Hour, "127.0.0.1")
		certificate, err := tls.X509KeyPair([]byte(id.CertPEM()), []byte(id.KeyPEM()))
		s.must(err)
		listener = tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{certificate}})
		dial = (&tls.Dialer{Config: &tls.Config{RootCAs: s.roots(), ServerName: "127.0.0.1"}}).DialContext
	}
	ctx := s.t.Context()
	var work sync.WaitGroup
	work.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			work.Go(func() {
				defer client.Close()
				server, err := dial(ctx, "tcp", broker)
				if err != nil {
					return
				}
				defer server.Close()
				defer context.AfterFunc(ctx, func() { _, _ = client.Close(), server.Close() })()
				for err == nil && !s.disconnected.Load() {
					err = s.passRequest(client, server)
				}
			})
		}
	})
	s.t.Cleanup(func() {
		_ = listener.Close()
		work.Wait()
	})
	return listener.Addr().String()
}

func (s *Site) passRequest(client, server net.Conn) error {
	frame, err := readFrame(client)
	if err != nil {
		return err
	}
	forward := func(frame []byte) ([]byte, error) {
		if err := writeFrame(server, frame); err != nil {
			return nil, err
		}
		return readFrame(server)
	}
	key, version := kmsg.Key(binary.BigEndian.Uint16(frame)), int16(binary.BigEndian.Uint16(frame[2:]))
	if highest, limited := s.Platform.MaxVersions[key]; limited && version > highest {
		s.t.Errorf("%s was sent in version %d, which is not offered", key.Name(), version)
		return net.ErrClosed
	}
	switch key {
	case kmsg.ApiVersions, kmsg.Metadata, kmsg.CreateTopics, kmsg.IncrementalAlterConfigs:
		request := key.Request()
		request.SetVersion(version)
		frame, err = s.editExchange(request, frame, forward)
	case kmsg.Produce:
		request := kmsg.ProduceRequest{Version: version}
		if err := request.ReadFrom(frame[bodyStart(&request, frame):]); err == nil && request.Acks == 0 {
			return writeFrame(server, frame) // it has no response
		}
		fallthrough
	default:
		frame, err = forward(frame)
	}
	if err != nil {
		return err
	}
	return writeFrame(client, frame)
}

// editExchange decodes a frame into request, and returns the frame of the platform's response.
func (s *Site) editExchange(request kmsg.Request, frame []byte, forward func([]byte) ([]byte, error)) ([]byte, error) {
	bodyAt, header := bodyStart(request, frame), frame[correlationAt:clientIDAt:clientIDAt]
	if request.IsFlexible() && kmsg.Key(request.Key()) != kmsg.ApiVersions {
		header = append(header, 0) // no tagged fields
	}
	if err := request.ReadFrom(frame[bodyAt:]); err != nil {
		return nil, err
	}
	response, err := s.emulate(request, func(edited kmsg.Request) (kmsg.Response, error) {
		raw, err := forward(edited.AppendTo(frame[:bodyAt:bodyAt]))
		if err != nil {
			return nil, err
		}
		response := edited.ResponseKind()
		return response, response.ReadFrom(raw[len(header):])
	})
	if err != nil {
		return nil, err
	}
	return response.AppendTo(header), nil
}

// The positions of two fields in a request's header.
const correlationAt, clientIDAt = 4, 8

func bodyStart(request kmsg.Request, frame []byte) int {
	at := clientIDAt + 2 + max(0, int(int16(binary.BigEndian.Uint16(frame[clientIDAt:]))))
	if request.IsFlexible() {
		at++ // no client sends tagged fields in the header
	}
	return at
}

func readFrame(c net.Conn) ([]byte, error) {
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > 128<<20 {
		return nil, fmt.Errorf("a frame has %d bytes", size)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(c, frame)
	return frame, err
}

func writeFrame(c net.Conn, frame []byte) error {
	_, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	return err
}
