package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	// requestEvent is the kind of the event of a change or an export.
	requestEvent = "ADMIN_REQUEST"
	// repeatPause is how long a request that is repeated, as by a command that waits, adds no further event.
	repeatPause = time.Minute
	// auditedBytes bounds the text of one request.
	auditedBytes = 1000
)

type callerKey struct{}

// auditedFields are the fields of a request's body that say what it does. Others can hold credentials.
type auditedFields struct {
	DryRun       any `json:"dryRun,omitempty"`
	Name         any `json:"name,omitempty"`
	At           any `json:"at,omitempty"`
	Prefix       any `json:"prefix,omitempty"`
	Consistent   any `json:"consistent,omitempty"`
	NoConsistent any `json:"noConsistent,omitempty"`
	GroupsAhead  any `json:"groupsAhead,omitempty"`
	Topic        any `json:"topic,omitempty"`
	Topics       any `json:"topics,omitempty"`
	Replace      any `json:"replace,omitempty"`
	Groups       any `json:"groups,omitempty"`
}

// lastEvent is the newest request that was recorded as an event.
type lastEvent struct {
	mu   sync.Mutex
	text string
	at   time.Time
}

// isNew reports whether a request differs from the last one, and notes it.
func (l *lastEvent) isNew(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if text == l.text && time.Since(l.at) < repeatPause {
		return false
	}
	l.text, l.at = text, time.Now()
	return true
}

// isAudited reports whether a route can change something, or gives away records or secrets.
func (rt route) isAudited() bool {
	if rt.method == http.MethodGet {
		return closed[rt.method+" "+rt.path]
	}
	return !strings.HasSuffix(rt.path, "/preview") && !strings.HasSuffix(rt.path, "/client-properties") && rt.path != guestRoute
}

// handleAudited records a request before it is handled, so that a crash cannot hide it, and again if it fails.
func (s *Server) handleAudited(rt route, w http.ResponseWriter, r *http.Request) error {
	if !rt.isAudited() {
		return rt.handle(w, r)
	}
	who, _ := r.Context().Value(callerKey{}).(caller)
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // a TCP address has a port
	request := describeRequest(r)
	log := func(message string) {
		line := slog.NewRecord(time.Now(), slog.LevelInfo, message, 0)
		line.Add("audit", true, "caller", who.name, "host", host, "request", request)
		_ = s.log.Handler().Handle(r.Context(), line) // whatever the log level; there is nowhere to report a failure
	}
	log("HTTP request")
	text := fmt.Sprintf("%s at %s requested %s", who.name, host, request)
	isNew := s.lastEvent.isNew(text)
	if isNew && !s.isConverting() {
		s.node.Mirrors().RecordRequest(requestEvent, r.PathValue("name"), who.name, text)
	}
	err := rt.handle(w, r)
	if err != nil {
		log("HTTP request failed")
	}
	return err
}

// describeRequest leaves the body for the handler, which reports what is wrong with it.
func describeRequest(r *http.Request) string {
	var read bytes.Buffer
	var fields auditedFields
	_ = json.NewDecoder(io.TeeReader(io.LimitReader(r.Body, requestBytesMax), &read)).Decode(&fields)
	r.Body = io.NopCloser(io.MultiReader(&read, r.Body))
	text := r.Method + " " + r.URL.EscapedPath()
	if query := r.URL.Query().Encode(); query != "" {
		text += "?" + query
	}
	if summary, _ := json.Marshal(fields); len(summary) > len("{}") {
		text += " " + string(summary)
	}
	if len(text) > auditedBytes {
		text = strings.ToValidUTF8(text[:auditedBytes], "") + "..."
	}
	return text
}
