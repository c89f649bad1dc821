package peer

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

// tap serves the requests to other brokers itself, and keeps the last exchange.
type tap struct {
	*mirrortest.Node
	router            *Router
	request, response string
}

func newTap(t *testing.T) *tap {
	n := &tap{Node: mirrortest.NewNode(t, 0)}
	n.router = NewRouter(mirrortest.NewEnv(t, host.Options{Node: n}))
	return n
}

func (n *tap) AskPeer(ctx context.Context, _ types.BrokerID, verb string, body []byte, _ time.Duration) ([]byte, error) {
	response, err := n.router.Serve(ctx, verb, body)
	n.request, n.response = string(body), string(response)
	return response, err
}

// exchange sends in to a handler that responds with 7, and compares the fields on the wire.
func exchange[In any](t *testing.T, field Field, in In, request, response string) {
	t.Helper()
	n, op := newTap(t), Operation[In, int]{Name: "op", Timeout: time.Minute, Field: field}
	op.Handle(n.router, func(_ context.Context, h Header, got In) (int, error) {
		if h != (Header{Sender: 1, Mirror: "m"}) || !reflect.DeepEqual(got, in) {
			t.Errorf("the handler got %+v and %v, want %v", h, got, in)
		}
		return 7, nil
	})
	if out, err := op.AskOne(t.Context(), n.router, 2, "m", in); out != 7 || err != nil {
		t.Errorf("got %d, %v", out, err)
	}
	if want := fmt.Sprintf(`{"broker":1,"epoch":%d,"mirror":"m"%s}`, n.Me().Epoch, request); n.request != want {
		t.Errorf("request %s, want %s", n.request, want)
	}
	if want := `[{"Topic":"","Partition":0,` + response + `}]`; n.response != want {
		t.Errorf("response %s, want %s", n.response, want)
	}
}

// TestOperationWireFormat pins the bytes that nodes of other releases send and expect.
func TestOperationWireFormat(t *testing.T) {
	exchange(t, FieldReturn, []string{"a"}, `,"return":["a"]`, `"return":7`)
	exchange(t, FieldReturn, None{}, ``, `"return":7`)
	exchange(t, FieldReturn, (*None)(nil), `,"return":null`, `"return":7`)
	exchange(t, FieldRestore, struct{}{}, `,"restore":{}`, `"restore":7`)
	exchange(t, FieldArrivals, Since(5), `,"since":5`, `"arrivals":7`)
	exchange(t, FieldBody, "a", `,"body":"a"`, `"body":7`)
}

func TestABrokerWithoutAResultIsLeftOut(t *testing.T) {
	n, op := newTap(t), Operation[None, int]{Name: "op", Timeout: time.Minute}
	op.Handle(n.router, func(context.Context, Header, None) (int, error) { return 0, ErrNoResult })
	if results, err := op.Everywhere(t.Context(), n.router, "m", None{}); len(results) != 0 || err != nil {
		t.Errorf("got %v, %v", results, err)
	}
	if _, err := op.AskOne(t.Context(), n.router, 2, "m", None{}); err == nil || n.response != "null" {
		t.Errorf("the response %s gives the error %v", n.response, err)
	}
}

func TestAFailedBrokerDoesNotHideTheOthers(t *testing.T) {
	op := Operation[None, int]{Name: "op", Timeout: time.Minute}
	for name, failure := range map[string]Handler{
		"error":       func(context.Context, Request) ([]Outcome, error) { return nil, errors.New("no") },
		"undecodable": func(context.Context, Request) ([]Outcome, error) { return []Outcome{{Body: []byte(`"x"`)}}, nil },
	} {
		n, remote := newTap(t), newTap(t)
		local := n.router
		op.Handle(local, func(context.Context, Header, None) (int, error) { return 7, nil })
		remote.router.Handle(op.Name, failure)
		n.router = remote.router
		results, err := op.Ask(t.Context(), local, []types.BrokerID{1, 2}, "m", None{})
		if len(results) != 1 || results[0] != 7 || err == nil {
			t.Errorf("%s: got %v, %v", name, results, err)
		}
	}
}

func TestNewOperationsAddNoFields(t *testing.T) {
	for union, ceiling := range map[reflect.Type]int{reflect.TypeFor[Request](): 30, reflect.TypeFor[Outcome](): 27} {
		if union.NumField() > ceiling {
			t.Errorf("%v has %d fields, and may have %d: declare an Operation with its own types instead",
				union, union.NumField(), ceiling)
		}
	}
}
