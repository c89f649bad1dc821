package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/types"
)

// A request or response that lists every partition can outgrow one frame. It then
// travels in pages, and the serving broker holds it meanwhile.

const (
	opPutPage = "page-put"
	opGetPage = "page-get"

	pageBytes = 4 << 20
	// heldBytesMax bounds all the bodies that a broker holds.
	heldBytesMax = 1 << 30
	// heldFor is how long a body is kept after its last page moved.
	heldFor = time.Minute
)

// Page names a place in a held body. In a request of any other operation, or as a response,
// it stands for the whole body, and Offset is its length.
type Page struct {
	Body   string `json:"body"`
	Offset int    `json:"offset"`
	Data   []byte `json:"data,omitempty"`
}

// heldBodies are the bodies in transit at a serving broker.
type heldBodies struct {
	mu     sync.Mutex
	bodies map[string]*heldBody // by id; guarded by mu
}

type heldBody struct {
	data   []byte
	expiry *time.Timer
}

// put appends a page to a body, or begins one.
func (h *heldBodies) put(p Page) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	total := len(p.Data)
	for _, b := range h.bodies {
		total += len(b.data)
	}
	b := h.bodies[p.Body]
	switch {
	case total > heldBytesMax:
		return fmt.Errorf("this broker cannot hold more than %d MiB of requests and responses: select fewer topics, or try again", heldBytesMax>>20)
	case b == nil && p.Offset == 0:
		h.bodies[p.Body] = &heldBody{data: p.Data, expiry: time.AfterFunc(heldFor, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			delete(h.bodies, p.Body)
		})}
	case b == nil || p.Offset != len(b.data):
		return errNotHeld(p)
	default:
		b.data = append(b.data, p.Data...)
		b.expiry.Reset(heldFor)
	}
	return nil
}

// get returns up to n bytes of a body, and releases it once its end has been read.
func (h *heldBodies) get(p Page, n int) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.bodies[p.Body]
	if b == nil || p.Offset < 0 || p.Offset >= len(b.data) || n <= 0 {
		return nil, errNotHeld(p)
	}
	rest := b.data[p.Offset:]
	if n < len(rest) {
		b.expiry.Reset(heldFor)
		return rest[:n], nil
	}
	b.expiry.Stop()
	delete(h.bodies, p.Body)
	return rest, nil
}

func errNotHeld(p Page) error {
	return fmt.Errorf("this broker does not hold body %q at offset %d, because it expired or the broker restarted: try again", p.Body, p.Offset)
}

// exchange sends a request of any size and returns the response, which is a JSON array or null.
func (router *Router) exchange(ctx context.Context, to types.BrokerID, what string, body []byte, timeout time.Duration) (response []byte, err error) {
	send := func(what string, page Page) ([]byte, error) {
		me := router.env.Node.Me()
		body, err := json.Marshal(Request{Broker: me.ID, Epoch: me.Epoch, Page: &page})
		if err != nil {
			return nil, err
		}
		return router.env.Node.AskPeer(ctx, to, what, body, timeout)
	}
	if len(body) > pageBytes {
		id, sent := router.env.IDs.Fresh(), 0
		for data := range slices.Chunk(body, pageBytes) {
			if _, err := send(opPutPage, Page{Body: id, Offset: sent, Data: data}); err != nil {
				return nil, err
			}
			sent += len(data)
		}
		response, err = send(what, Page{Body: id, Offset: sent})
	} else {
		response, err = router.env.Node.AskPeer(ctx, to, what, body, timeout)
	}
	if err != nil || len(response) == 0 || response[0] != '{' {
		return response, err
	}
	var held Page
	if err := json.Unmarshal(response, &held); err != nil {
		return nil, err
	}
	for response = nil; len(response) < held.Offset; {
		data, err := send(opGetPage, Page{Body: held.Body, Offset: len(response)})
		if err != nil {
			return nil, err
		}
		if len(data) == 0 {
			return nil, fmt.Errorf("the response ends after %d of %d bytes", len(response), held.Offset)
		}
		response = append(response, data...)
	}
	return response, nil
}

// servePaged is the serving side of exchange.
func (router *Router) servePaged(ctx context.Context, what string, p Request) ([]byte, error) {
	switch page := p.Page; {
	case page == nil:
	case what == opPutPage:
		return nil, router.held.put(*page)
	case what == opGetPage:
		return router.held.get(*page, pageBytes)
	default:
		body, err := router.held.get(Page{Body: page.Body}, page.Offset)
		if err != nil {
			return nil, err
		}
		p.Page = nil
		if err := json.Unmarshal(body, &p); err != nil {
			return nil, err
		}
	}
	list, err := router.doPart(ctx, what, p)
	if err != nil {
		return nil, err
	}
	response, err := json.Marshal(list)
	if err != nil || len(response) <= pageBytes {
		return response, err
	}
	id := router.env.IDs.Fresh()
	if err := router.held.put(Page{Body: id, Data: response}); err != nil {
		return nil, err
	}
	return json.Marshal(Page{Body: id, Offset: len(response)})
}
