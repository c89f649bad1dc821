package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/browse"
	"tidemark/internal/operator/convert"
)

// Kinds of errors that decide the HTTP status.
var (
	errNotFound = errors.New("not found")
	errInput    = errors.New("bad request")
)

// Problem is the body of every answer that isn't a success.
type Problem struct {
	Error string `json:"error"`
	// Retriable is set if a new preview can succeed: Kafka is starting, or the plan is out of date.
	Retriable bool `json:"retriable,omitempty"`
	// Findings are set if a failover needs a choice, and have its prices and commands.
	Findings []note.Note `json:"findings,omitempty"`
}

// refuse answers with the status that fits err and a sentence.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	code := http.StatusInternalServerError
	switch {
	case errors.Is(err, errUnauthorized):
		code = http.StatusUnauthorized
	case errors.Is(err, errCrossOrigin), errors.Is(err, errReadOnly):
		code = http.StatusForbidden
	case errors.Is(err, errInput), errors.Is(err, mirrorconfig.ErrSpec):
		code = http.StatusBadRequest
	case errors.Is(err, errPeer):
		code = http.StatusBadGateway
	case errors.Is(err, errNotFound), errors.Is(err, browse.ErrNotFound), errors.Is(err, status.ErrUnknownMirror), errors.Is(err, status.ErrNone), errors.Is(err, status.ErrUnknownDrill):
		code = http.StatusNotFound
	case errors.Is(err, status.ErrExists), errors.Is(err, status.ErrState), errors.Is(err, status.ErrPlan),
		errors.Is(err, status.ErrRefusedParts), errors.Is(err, errRefused), errors.Is(err, browse.ErrUnavailable),
		errors.Is(err, convert.ErrRejected):
		code = http.StatusConflict
	}
	if code == http.StatusInternalServerError {
		s.log.Warn("HTTP request failed", "method", r.Method, "path", r.URL.Path, "err", err)
	}
	choice, _ := errors.AsType[status.GroupsAheadError](err)
	writeJSON(w, code, Problem{Error: err.Error(), Retriable: errors.As(err, new(status.RetriableError)), Findings: choice.Findings})
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	b, err := json.Marshal(value)
	if err != nil {
		http.Error(w, `{"error":"cannot encode the response as JSON"}`, http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // a client that went away needs no answer
}

// answer writes a success.
func answer(w http.ResponseWriter, value any) error {
	writeJSON(w, http.StatusOK, value)
	return nil
}

// handler writes a success itself, and returns a failure.
type handler func(http.ResponseWriter, *http.Request) error

// responding writes the result of f as JSON, unless f fails.
func responding(f func(*http.Request) (any, error)) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		value, err := f(r)
		if err != nil {
			return err
		}
		return answer(w, value)
	}
}

// withBody is responding for a request with a JSON body.
func withBody[In any](f func(*http.Request, In) (any, error)) handler {
	return responding(func(r *http.Request) (any, error) {
		var in In
		if err := readJSON(r, &in); err != nil {
			return nil, err
		}
		return f(r, in)
	})
}

// readJSON decodes a request body strictly; an empty body leaves into as it is.
func readJSON(r *http.Request, into any) error {
	dec := json.NewDecoder(r.Body)
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: body: %w", errInput, err)
	}
	return nil
}
