// Package oauth implements SASL/OAUTHBEARER (RFC 7628, KIP-768): a client that obtains tokens,
// and a validator that checks them against an issuer's JSON Web Key Set.
package oauth

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/protocol/auth/tlsconfig"
)

// The settings that locate the issuer.
const (
	TokenURLKey = "sasl.oauthbearer.token.endpoint.url"
	JWKSURLKey  = "sasl.oauthbearer.jwks.endpoint.url"
)

const maxResponseBytes = 1 << 20

// endpoint is an http, https or file URL.
type endpoint struct {
	url  *url.URL
	file string
	tls  *tlsconfig.Config
}

// FilePath returns the path of a file: URL, or "" for any other text.
func FilePath(rawURL string) string {
	if u, err := url.Parse(rawURL); err == nil && u.Scheme == "file" {
		return cmp.Or(u.Path, u.Opaque)
	}
	return ""
}

// newEndpoint takes its TLS settings from the JAAS options, as Kafka does.
func newEndpoint(props map[string]string, key string, login jaas.Entry) (e endpoint, err error) {
	if e.file = FilePath(props[key]); e.file != "" {
		return e, nil
	}
	if e.url, err = url.Parse(props[key]); err != nil || e.url.Host == "" || e.url.Scheme != "http" && e.url.Scheme != "https" {
		return e, properties.Errorf(key, "OAUTHBEARER needs an https, http or file URL here; unsigned tokens are not supported")
	}
	if e.url.User != nil {
		return e, properties.Errorf(key, "must not contain credentials")
	}
	if e.tls, err = tlsconfig.NewClient(login.Options); err != nil {
		return e, properties.Errorf("sasl.jaas.config", "%v", err)
	}
	return e, nil
}

// fetch reads the file, or sends one request. It does not follow redirects.
func (e endpoint) fetch(ctx context.Context, method string, header http.Header, form url.Values) (status int, body []byte, err error) {
	if e.file != "" {
		text, err := properties.ReadText(e.file)
		return http.StatusOK, []byte(text), err
	}
	req, err := http.NewRequestWithContext(ctx, method, e.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return 0, nil, err
	}
	req.Header = header
	req.Header.Set("Accept", "application/json")
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: e.tls.Client(e.url.Hostname()), DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil && strings.Contains(err.Error(), "malformed") {
		err = errors.New("the response is not HTTP") // the original quotes it
	}
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	return resp.StatusCode, body, err
}
