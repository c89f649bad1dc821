package console

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
)

// A failover or switchover of many partitions lets applications in before it is complete. A client
// that asks for it gets an interim response with status 102 at that moment.

const (
	notifyParameter = "notify"
	notifyUsable    = "usable"
)

// usableNotice returns the function that sends the interim response, or nil if the request wants none.
func usableNotice(w http.ResponseWriter, r *http.Request) func() {
	if r.URL.Query().Get(notifyParameter) != notifyUsable || !r.ProtoAtLeast(1, 1) {
		return nil
	}
	return func() { w.WriteHeader(http.StatusProcessing) }
}

// onUsable asks for the interim response in query, and returns the context of a request that calls usable then.
func onUsable(ctx context.Context, query url.Values, usable func()) context.Context {
	if usable == nil {
		return ctx
	}
	query.Set(notifyParameter, notifyUsable)
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(code int, _ textproto.MIMEHeader) error {
		if code == http.StatusProcessing {
			usable()
		}
		return nil
	}})
}
