package console

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// lineBytesMax bounds one line of a streamed answer.
const lineBytesMax = 64 << 20

// Client calls the API of a node.
type Client struct {
	nodes *addresses
	http  *http.Client
}

// ResponseError is a failure that the node reported.
type ResponseError struct {
	Status  int
	Message string
	// Retriable and Findings are those of the Problem.
	Retriable bool
	Findings  []note.Note
}

func (e *ResponseError) Error() string { return e.Message }

// NewClient prepares calls to a node's API at base, http://HOST:PORT or https://HOST:PORT.
// With several, separated by commas, it uses the first that responds.
func NewClient(base string, creds Credentials) (*Client, error) {
	nodes, err := parseAddresses(base, creds)
	if err != nil {
		return nil, err
	}
	transport, err := creds.transport(len(nodes.list) > 1)
	if err != nil {
		return nil, err
	}
	return &Client{nodes: nodes, http: &http.Client{Transport: transport}}, nil
}

// Over gives a client of the same node that calls it by way of h.
func (c *Client) Over(h *http.Client) *Client { return &Client{nodes: c.nodes, http: h} }

// request sends body (nil: none) and gives the answer's body if it was a success.
func (c *Client) request(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	var payload []byte
	var err error
	if body != nil {
		if payload, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	resp, err := c.send(ctx, method, path, payload)
	if err != nil {
		return nil, err
	}
	return c.accept(resp, method, path)
}

// accept returns the body of a success, or the failure that a response reports.
func (c *Client) accept(resp *http.Response, method, path string) (io.ReadCloser, error) {
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	var p Problem
	if json.Unmarshal(b, &p) == nil && p.Error != "" {
		return nil, &ResponseError{Status: resp.StatusCode, Message: p.Error, Retriable: p.Retriable, Findings: p.Findings}
	}
	// A node explains its own rejections, so this one comes from the TLS layer.
	if host, isPlain := strings.CutPrefix(c.base(), "http://"); isPlain && resp.StatusCode == http.StatusBadRequest {
		return nil, fmt.Errorf("%s %s%s: %s (if the node uses TLS, pass --api https://%s and maybe --ca-file)",
			method, c.base(), path, resp.Status, host)
	}
	return nil, fmt.Errorf("%s %s%s: %s", method, c.base(), path, resp.Status)
}

// call sends body and decodes the answer into out.
func (c *Client) call(ctx context.Context, method, path string, body, out any) error {
	answer, err := c.request(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer answer.Close()
	if err := json.NewDecoder(answer).Decode(out); err != nil {
		return fmt.Errorf("response from %s%s: %w", c.base(), path, err)
	}
	return nil
}

// receive is call for a response of type Out.
func receive[Out any](ctx context.Context, c *Client, method, path string, body any) (out Out, err error) {
	err = c.call(ctx, method, path, body, &out)
	return out, err
}

func mirrorPath(name, suffix string) string {
	return "/api/v1/mirrors/" + url.PathEscape(name) + suffix
}

// Create makes a mirror.
func (c *Client) Create(ctx context.Context, spec mirrorconfig.Spec) (status.Status, error) {
	return receive[status.Status](ctx, c, http.MethodPost, "/api/v1/mirrors", spec)
}

// Verb runs start, pause or resume.
func (c *Client) Verb(ctx context.Context, name, verb string) (status.Status, error) {
	return receive[status.Status](ctx, c, http.MethodPost, mirrorPath(name, "/"+verb), nil)
}

// FailoverOf carries out a failover.
func (c *Client) FailoverOf(ctx context.Context, name string, r FailoverRequest) (status.Status, error) {
	query := url.Values{}
	if r.Abridged {
		query.Set("partitions", "abridged")
	}
	ctx = onUsable(ctx, query, r.Usable)
	return receive[status.Status](ctx, c, http.MethodPost, mirrorPath(name, "/failover?"+query.Encode()), r)
}

// StartID returns a mirror's current generation, without waiting for the partitions' leaders.
func (c *Client) StartID(ctx context.Context, name string) (string, error) {
	st, err := receive[status.Status](ctx, c, http.MethodGet, mirrorPath(name, "?only=startId"), nil)
	return st.StartID, err
}

// Status gives a mirror's state.
func (c *Client) Status(ctx context.Context, name string) (status.Status, error) {
	return receive[status.Status](ctx, c, http.MethodGet, mirrorPath(name, ""), nil)
}

// Describe gives a mirror's state, spec and health.
func (c *Client) Describe(ctx context.Context, name string) (status.Description, error) {
	return receive[status.Description](ctx, c, http.MethodGet, mirrorPath(name, "/describe"), nil)
}

// Mirrors lists the mirrors.
func (c *Client) Mirrors(ctx context.Context) ([]status.Status, error) {
	l, err := receive[MirrorList](ctx, c, http.MethodGet, "/api/v1/mirrors", nil)
	return l.Mirrors, err
}

// Delete removes a mirror.
func (c *Client) Delete(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, mirrorPath(name, ""), nil, &struct{}{})
}

// Verify compares both sides and calls progress for each report before the last.
func (c *Client) Verify(ctx context.Context, name string, progress func(status.Verify)) (status.Verify, error) {
	body, err := c.request(ctx, http.MethodPost, mirrorPath(name, "/verify"), nil)
	if err != nil {
		return status.Verify{}, err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, lineBytesMax)
	for lines.Scan() {
		var v status.Verify
		if err := json.Unmarshal(lines.Bytes(), &v); err != nil {
			return v, fmt.Errorf("verify response: %w", err)
		}
		if v.Done {
			return v, nil
		}
		progress(v)
	}
	return status.Verify{}, errors.Join(errors.New("verify ended without a result"), lines.Err())
}

// Meta gives the metadata below a key prefix as JSON.
func (c *Client) Meta(ctx context.Context, prefix string) (json.RawMessage, error) {
	return receive[json.RawMessage](ctx, c, http.MethodGet, "/api/v1/meta?prefix="+url.QueryEscape(prefix), nil)
}

// MetaText writes the metadata below a key prefix as a table.
func (c *Client) MetaText(ctx context.Context, prefix string, w io.Writer) error {
	return c.copyTo(ctx, "/api/v1/meta?format=text&prefix="+url.QueryEscape(prefix), w)
}

// copyTo writes an answer's body to w.
func (c *Client) copyTo(ctx context.Context, path string, w io.Writer) error {
	body, err := c.request(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.Copy(w, body); err != nil {
		return fmt.Errorf("response from %s%s: %w", c.base(), path, err)
	}
	return nil
}

func vaultPath(id, suffix string) string { return "/api/v1/vault/" + url.PathEscape(id) + suffix }

// VaultExport writes one entry's records to w.
func (c *Client) VaultExport(ctx context.Context, id string, format vault.Format, w io.Writer) error {
	return c.copyTo(ctx, vaultPath(id, "/export?format="+url.QueryEscape(string(format))), w)
}

// VaultOpen gives one entry's raw batches, one behind the other.
func (c *Client) VaultOpen(ctx context.Context, id string) (io.ReadCloser, error) {
	return c.request(ctx, http.MethodGet, vaultPath(id, "/export?format="+string(vault.Segments)), nil)
}

// VaultReplayed notes that an entry's records are in a topic again.
func (c *Client) VaultReplayed(ctx context.Context, id string, r vault.Replay) error {
	return c.call(ctx, http.MethodPost, vaultPath(id, "/replays"), r, &struct{}{})
}

// VaultPurge removes one entry permanently. One that may be the only copy of its records needs force.
func (c *Client) VaultPurge(ctx context.Context, id string, force bool) error {
	return c.call(ctx, http.MethodDelete, vaultPath(id, fmt.Sprintf("?force=%t", force)), nil, &struct{}{})
}

// Vault lists what cuts removed.
func (c *Client) Vault(ctx context.Context) (VaultList, error) {
	return receive[VaultList](ctx, c, http.MethodGet, "/api/v1/vault", nil)
}

// EventFilter chooses events; the zero value takes all.
type EventFilter struct {
	Since  types.Millis
	Mirror string
	Kinds  []string
}

// Events lists what happened to mirrored partitions, and every cut.
func (c *Client) Events(ctx context.Context, f EventFilter) (Events, error) {
	q := url.Values{"kind": f.Kinds}
	if f.Since > 0 {
		q.Set("since", strconv.FormatInt(int64(f.Since), 10))
	}
	if f.Mirror != "" {
		q.Set("mirror", f.Mirror)
	}
	return receive[Events](ctx, c, http.MethodGet, "/api/v1/events?"+q.Encode(), nil)
}
