// Package seeds decides whether a node without metadata joins a cluster or founds one.
//
// Every node has the same list of HTTP addresses and polls their /readyz. If a seed is ready, the
// node joins it. A cluster is founded only by the seed whose address sorts first, and only when
// every seed reports an empty disk. A seed that does not respond may hold a cluster, so it is
// always waited for.
package seeds

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Header carries a State, as JSON, in the responses of a node that is starting.
const Header = "Tidemark-Starting"

const pollTimeout = 3 * time.Second

// State is what a starting node reports about itself.
type State struct {
	// Instance is random for each process. It lets a node recognize itself under any address.
	Instance string `json:"instance"`
	// Empty is set while the node has no data and has not begun to join or found a cluster.
	Empty bool `json:"empty"`
	// List is the Digest of the node's seeds.
	List string `json:"list"`
}

// Encode returns the value of Header.
func (s State) Encode() string {
	text, _ := json.Marshal(s) // strings and a bool cannot fail
	return string(text)
}

// Digest identifies a seed list, whatever its order.
func Digest(addrs []string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(addrs)), ",")))
	return fmt.Sprintf("%x", sum[:8])
}

// Response is the result of polling one seed.
type Response struct {
	Addr string
	// Err is set if there was no HTTP response.
	Err    error
	Status int
	// Starting is nil unless the seed is starting.
	Starting *State
}

// Poll asks all seeds concurrently and returns their responses sorted by address.
func Poll(ctx context.Context, client *http.Client, scheme string, addrs []string) []Response {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	out := make([]Response, len(addrs))
	var work sync.WaitGroup
	for i, addr := range slices.Sorted(slices.Values(addrs)) {
		work.Go(func() { out[i] = ask(ctx, client, scheme, addr) })
	}
	work.Wait()
	return out
}

func ask(ctx context.Context, client *http.Client, scheme, addr string) Response {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+addr+"/readyz", nil)
	if err != nil {
		return Response{Addr: addr, Err: err}
	}
	resp, err := client.Do(req)
	if err != nil {
		return Response{Addr: addr, Err: errors.Unwrap(err)} // without the URL
	}
	defer resp.Body.Close()
	out := Response{Addr: addr, Status: resp.StatusCode}
	var state State
	if json.Unmarshal([]byte(resp.Header.Get(Header)), &state) == nil && state.Instance != "" {
		out.Starting = &state
	}
	return out
}

// Decide returns the seeds that can be joined. No seeds and no error means that this node founds
// the cluster. An error says what the node has to wait for.
func Decide(self State, responses []Response) (ready []string, err error) {
	var waits []string
	seen := map[string]string{}
	for _, r := range responses {
		switch s := r.Starting; {
		case r.Err != nil:
			waits = append(waits, fmt.Sprintf("%s does not respond (%v)", r.Addr, r.Err))
		case r.Status == http.StatusOK:
			ready = append(ready, r.Addr)
		case s == nil:
			waits = append(waits, fmt.Sprintf("%s is not ready (HTTP %d)", r.Addr, r.Status))
		case seen[s.Instance] != "":
			waits = append(waits, fmt.Sprintf("%s and %s are the same node", seen[s.Instance], r.Addr))
		case !s.Empty && s.Instance == self.Instance:
			waits = append(waits, "this node has belonged to a cluster and can only join one")
		case !s.Empty:
			waits = append(waits, r.Addr+" belongs to a cluster and is still starting")
		case s.List != self.List:
			waits = append(waits, r.Addr+" has a different seed list")
		default:
			seen[s.Instance] = r.Addr
		}
	}
	switch {
	case len(ready) > 0:
		return ready, nil
	case len(waits) > 0:
		return nil, errors.New(strings.Join(waits, "; "))
	case responses[0].Starting.Instance != self.Instance:
		return nil, fmt.Errorf("%s has yet to found the cluster", responses[0].Addr)
	}
	return nil, nil
}
