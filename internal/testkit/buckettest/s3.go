package buckettest

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Listing is how a store lists versions.
type Listing int

// The listings of Amazon S3, of a store without versions, and of Google's, which has other markers.
const (
	Versions Listing = iota
	NoVersions
	OtherMarkers
)

// S3 is a small S3 server for one bucket without versions. Like Google's, it rejects a signed Accept-Encoding.
type S3 struct {
	Listing Listing
	// Latency delays each response. Of every FaultEvery requests one fails or is cut off.
	Latency    time.Duration
	FaultEvery int64
	// BytesPerSecond limits each response, unless it is 0.
	BytesPerSecond float64
	// Requests and Bytes count what has been served.
	Requests, Bytes atomic.Int64

	mu      sync.Mutex
	names   []string // sorted, unless nil
	objects map[string][]byte
}

// Start returns the bucket's archive URL. It sets credentials, so that the client looks for no others.
func (s *S3) Start(t testing.TB) string {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return "s3://bucket?path-style=true&endpoint=" + server.URL
}

// Store adds an object without a request.
func (s *S3) Store(name string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects == nil {
		s.objects = map[string][]byte{}
	}
	if i, found := slices.BinarySearch(s.names, name); !found && s.names != nil {
		s.names = slices.Insert(s.names, i, name)
	}
	s.objects[name] = data
}

func (s *S3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n := s.Requests.Add(1)
	delay := s.Latency
	code, body := s.respond(r)
	faulty := s.FaultEvery > 0 && n%s.FaultEvery == 0
	if faulty && (len(body) == 0 || n/s.FaultEvery%2 == 0) {
		code, body, faulty = http.StatusServiceUnavailable, []byte("<Error><Code>SlowDown</Code></Error>"), false
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(code)
	if faulty {
		body = body[:len(body)/2]
	}
	if s.BytesPerSecond > 0 {
		delay += time.Duration(float64(len(body)) / s.BytesPerSecond * float64(time.Second))
	}
	time.Sleep(delay)
	s.Bytes.Add(int64(len(body)))
	_, _ = w.Write(body) // the client may have gone
}

func (s *S3) respond(r *http.Request) (code int, body []byte) {
	name, query := strings.TrimPrefix(r.URL.Path, "/bucket/"), r.URL.Query()
	switch {
	case strings.Contains(r.Header.Get("Authorization"), "accept-encoding"):
		return http.StatusForbidden, []byte("<Error><Code>SignatureDoesNotMatch</Code></Error>")
	case r.Method == http.MethodPut:
		data, _ := io.ReadAll(r.Body) // readers compare checksums
		s.Store(name, data)
		return http.StatusOK, nil
	case query.Has("list-type"):
		return s.list(query.Get("prefix"), query.Get("start-after")+query.Get("continuation-token"), "Contents",
			"NextContinuationToken")
	case query.Has("versions") && s.Listing == NoVersions:
		return http.StatusNotImplemented, nil
	case query.Has("versions") && s.Listing == OtherMarkers:
		return s.list(query.Get("prefix"), "", "Version", "NextMarker")
	case query.Has("versions"):
		return s.list(query.Get("prefix"), query.Get("key-marker"), "Version", "NextKeyMarker")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var first, last int
	data := s.objects[name]
	if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err != nil || first >= len(data) {
		return http.StatusNotFound, nil
	}
	return http.StatusPartialContent, data[first:min(last+1, len(data))]
}

func (s *S3) list(prefix, after, element, marker string) (code int, body []byte) {
	const pageSize = 1000
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil {
		s.names = slices.Sorted(maps.Keys(s.objects))
	}
	first, _ := slices.BinarySearch(s.names, max(prefix, after+"\x00"))
	end, _ := slices.BinarySearch(s.names, prefix+"\xff")
	body = []byte("<Result>")
	for i := first; i < min(end, first+pageSize); i++ {
		body = fmt.Appendf(body, "<%s><Key>%s</Key><Size>%d</Size></%[1]s>", element, s.names[i], len(s.objects[s.names[i]]))
	}
	if end > first+pageSize {
		body = fmt.Appendf(body, "<IsTruncated>true</IsTruncated><%s>%s</%[1]s>", marker, s.names[first+pageSize-1])
	}
	return http.StatusOK, append(body, "</Result>"...)
}
