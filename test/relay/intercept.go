package relay

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Interceptor decides what happens to a request. It gets the request's API key, and a function
// that decodes it. Many goroutines call it.
type Interceptor func(key kmsg.Key, decode func() (kmsg.Request, error)) Treatment

// Treatment is what a relay does with a request. The zero value passes it on.
type Treatment struct {
	// Drop closes the connection without passing the request on.
	Drop bool
	// Response answers in place of the broker. The client must have no other request in flight on the connection.
	Response kmsg.Response
	// LoseResponse is called once the broker has answered. The connection then closes without that answer.
	LoseResponse func()
}

// Intercept sets the interceptor for later requests, or removes it if it is nil.
func (r *Relay) Intercept(decide Interceptor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.decide = decide
}

// The positions of a request's header fields in its frame.
const (
	keyAt         = 4
	versionAt     = 6
	correlationAt = 8
	clientIDAt    = 12
)

func (r *Relay) treat(frame []byte) Treatment {
	r.mu.Lock()
	decide := r.decide
	r.mu.Unlock()
	if decide == nil {
		return Treatment{}
	}
	key := kmsg.Key(binary.BigEndian.Uint16(frame[keyAt:]))
	return decide(key, func() (kmsg.Request, error) {
		request := key.Request()
		request.SetVersion(int16(binary.BigEndian.Uint16(frame[versionAt:])))
		body := frame[clientIDAt+2+max(0, int(int16(binary.BigEndian.Uint16(frame[clientIDAt:])))):]
		if request.IsFlexible() {
			body = body[1:] // no client sends tagged fields in the header
		}
		return request, request.ReadFrom(body)
	})
}

func (t Treatment) responseFrame(request []byte) []byte {
	frame := append(make([]byte, 4), request[correlationAt:clientIDAt]...)
	if t.Response.IsFlexible() {
		frame = append(frame, 0)
	}
	frame = t.Response.AppendTo(frame)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}
