//go:build s3

package archive

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/archive/store"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/seaweed"
)

const quickUploads = "archive.interval.ms=300"

func value(offset int) []byte { return fmt.Appendf(bytes.Repeat([]byte{'.'}, 64<<10), "%d", offset) }

func write(t *testing.T, n *process.Node, from, to int) {
	cl := connect(t, n)
	defer cl.Close()
	if from == 0 {
		createTopic(t, cl, "orders", 1)
	}
	produce(t, cl, to-from, func(i int) *kgo.Record { return &kgo.Record{Topic: "orders", Value: value(from + i)} })
}

func wantRecords(t *testing.T, n *process.Node, count int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	cl := connect(t, n, kgo.ConsumeTopics("orders"))
	defer cl.Close()
	for i, r := range kclient.Poll(ctx, t, cl, count) {
		if r.Offset != int64(i) || !bytes.Equal(r.Value, value(i)) {
			t.Fatalf("record %d has offset %d, or another value", i, r.Offset)
		}
	}
}

func wantRebuilt(t *testing.T, url string, records int, settings ...string) {
	t.Helper()
	n := startNode(t, append(settings, "archive.url="+url)...)
	defer n.Kill()
	n.Run("archive", "rebuild")
	wantRecords(t, n, records)
}

// expired returns the number of objects that a prune would delete.
func expired(n *process.Node, url string) int {
	var results []archive.Pruned
	must.NoError(n.T, json.Unmarshal([]byte(n.Run("archive", "prune", url, "--window", "1ms", "--dry-run", "-o",
		"json")), &results))
	return results[0].Objects
}

// fill archives 20 records from two runs of a node, with refreshes between, so that a prune has something to delete.
func fill(t *testing.T, url string) *process.Node {
	n := startNode(t, "archive.url="+url, quickUploads, "archive.refresh.ms=1000")
	write(t, n, 0, 10)
	awaitRecords(t, n, url, 10)
	n.Kill()
	n.StartReady()
	write(t, n, 10, 20)
	awaitRecords(t, n, url, 20)
	await.NoErrorEvery(t, 200*time.Millisecond, waitLimit, "something has expired", func() error {
		if expired(n, url) == 0 {
			return fmt.Errorf("nothing has")
		}
		return nil
	})
	must.NoError(t, n.Stop())
	return n
}

// overwriteAndHide replaces every object, and puts a delete marker over every second one.
func overwriteAndHide(t *testing.T, s *seaweed.Store, kind seaweed.Kind) {
	for i, o := range s.Objects(kind) {
		_, err := s.Client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: new(string(kind)), Key: o.Key, Body: bytes.NewReader(make([]byte, *o.Size))})
		if err == nil && i%2 == 0 {
			_, err = s.Client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new(string(kind)), Key: o.Key})
		}
		must.NoError(t, err)
	}
}

func TestBuckets(t *testing.T) {
	s := seaweed.Start(t)
	for _, kind := range []seaweed.Kind{seaweed.Plain, seaweed.Versioned, seaweed.Locked} {
		t.Run(string(kind), func(t *testing.T) {
			url, locked := s.CreateBucket(kind), kind == seaweed.Locked
			n := fill(t, url)
			if kind != seaweed.Plain {
				overwriteAndHide(t, s, kind)
			}
			awaitRecords(t, n, url, 20)
			prune := func(identity seaweed.Identity, fails bool) {
				s.Become(identity)
				defer s.Become(seaweed.Node)
				code, out, said := n.Command("archive", "prune", url, "--window", "1ms", "--yes")
				if left := expired(n, url); (code != 0) != fails || strings.Contains(said, "cannot delete") != fails || (left > 0) != fails {
					t.Errorf("a prune as %s exits %d, and leaves %d expired objects:\n%s%s", identity, code, left, out, said)
				}
			}
			prune(seaweed.Node, true)
			prune(seaweed.Pruner, locked)
			awaitRecords(t, n, url, 20)
			s.Become(seaweed.Reader)
			defer s.Become(seaweed.Node)
			wantRebuilt(t, url, 20, "archive.read.only=true")
		})
	}
}

func TestEncryption(t *testing.T) {
	s := seaweed.Start(t)
	for kind, want := range map[seaweed.Kind]types.ServerSideEncryption{seaweed.Encrypted: types.ServerSideEncryptionAes256, seaweed.Plain: types.ServerSideEncryptionAwsKms} {
		t.Run(string(want), func(t *testing.T) {
			url := s.CreateBucket(kind)
			if want == types.ServerSideEncryptionAwsKms {
				url += "&kms-key=archive-key"
			}
			n := startNode(t, "archive.url="+url, quickUploads)
			write(t, n, 0, 20)
			awaitRecords(t, n, url, 20)
			n.Kill()
			for _, o := range s.Objects(kind) {
				head, err := s.Client.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new(string(kind)), Key: o.Key})
				if must.NoError(t, err); head.ServerSideEncryption != want {
					t.Fatalf("%s has the encryption %q", *o.Key, head.ServerSideEncryption)
				}
			}
			wantRebuilt(t, url, 20)
		})
	}
}

func TestThePoliciesAllowNothingElse(t *testing.T) {
	s := seaweed.Start(t)
	url := s.CreateBucket(seaweed.Versioned)
	put := func(identity seaweed.Identity, url string) error {
		s.Become(identity)
		b, err := store.Open(url)
		must.NoError(t, err)
		_, err = b.Put(t.Context(), "object", []byte("data"))
		return err
	}
	must.NoError(t, put(seaweed.Node, url))
	for what, err := range map[string]error{
		"a node's write outside the prefix": put(seaweed.Node, strings.Replace(url, "/"+seaweed.Prefix+"?", "/other?", 1)),
		"the pruner's write":                put(seaweed.Pruner, url),
	} {
		if err == nil || !strings.Contains(err.Error(), "403") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func startStandby(t *testing.T, source *process.Node, url string, more ...string) *process.Node {
	n := newNode(t).SetCommand("standby", append(more, "--source", source.Addr)...).Set("offsets.topic.num.partitions=1", "archive.url="+url, quickUploads)
	n.StartReady()
	return n
}

func awaitItem(t *testing.T, n *process.Node, level verdict.Level, texts ...string) {
	t.Helper()
	await.NoErrorEvery(t, 200*time.Millisecond, waitLimit, fmt.Sprint("the check says ", texts), func() error {
		var result verdict.Check
		_, out, said := n.Command("mirror", "check", "standby", "-o", "json")
		_ = json.Unmarshal([]byte(out), &result) // it has no items otherwise
		for _, item := range result.Items {
			if item.Area == verdict.Archive && item.Level == level && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(item.Detail, text) }) {
				return nil
			}
		}
		return fmt.Errorf("it says %s%s", out, said)
	})
}

func TestTheCheckFindsWrongCredentialsAndMissingPermissions(t *testing.T) {
	s := seaweed.Start(t)
	url, source := s.CreateBucket(seaweed.Versioned), startNode(t)
	write(t, source, 0, 1)
	for identity, want := range map[seaweed.Identity]string{
		seaweed.Stranger: "InvalidAccessKeyId", seaweed.NoList: "cannot list", seaweed.NoPut: "cannot write", seaweed.NoGet: "cannot read",
	} {
		t.Run(string(identity), func(t *testing.T) {
			s.Become(identity)
			awaitItem(t, startStandby(t, source, url), verdict.Warn, want, "403")
		})
	}
	s.Become(seaweed.Node)
	t.Run("wrong secret", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "mistyped")
		awaitItem(t, startStandby(t, source, url), verdict.Warn, "SignatureDoesNotMatch")
	})
	t.Run("no bucket", func(t *testing.T) {
		awaitItem(t, startStandby(t, source, seaweed.URL(s.Endpoint, "absent")), verdict.Warn, "cannot")
	})
	awaitItem(t, startStandby(t, source, url), verdict.Pass, "the archive reaches from")
}

func TestUploadsHoldNoCredentials(t *testing.T) {
	const password = "password-of-the-source"
	s, login := seaweed.Start(t), `org.apache.kafka.common.security.plain.PlainLoginModule required username="mirror" password="`+password+`"`
	source := startNode(t, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config="+login+` user_mirror="`+password+`";`)
	properties := filepath.Join(t.TempDir(), "source.properties")
	text := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=" + login + ";\n"
	must.NoError(t, os.WriteFile(properties, []byte(text), 0o600))
	source.Run("topic", "create", "orders", "--command-config", properties)
	n := startStandby(t, source, s.CreateBucket(seaweed.Plain), "--source-config", properties)
	awaitItem(t, n, verdict.Pass, "the archive reaches from")
	n.Kill()
	var all bytes.Buffer
	for _, o := range s.Objects(seaweed.Plain) {
		object, err := s.Client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: new(string(seaweed.Plain)), Key: o.Key})
		must.NoError(t, err)
		text, err := gzip.NewReader(object.Body) // all are manifests, because the topic is empty
		must.NoError(t, err)
		_, err = io.Copy(&all, text)
		must.NoError(t, err)
		must.NoError(t, object.Body.Close())
	}
	if text := all.String(); !strings.Contains(text, source.Addr) || strings.Contains(text, password) {
		t.Errorf("the manifests lack the mirror, or have its password:\n%s", text)
	}
}

func TestABucketThatHangsHoldsUpNothing(t *testing.T) {
	s := seaweed.Start(t)
	url, p, source := s.CreateBucket(seaweed.Plain), startProxy(t, s), startNode(t)
	write(t, source, 0, 10)
	n := startStandby(t, source, seaweed.URL(p.endpoint, seaweed.Plain))
	awaitRecords(t, n, url, 10)
	var uploads atomic.Int32 // each check also reads a sample, for a few seconds at most
	p.reset(func(r *http.Request) bool {
		if r.Method == http.MethodPut {
			uploads.Add(1)
		}
		return true
	})
	p.awaitHeld(t)
	write(t, source, 10, 20)
	wantRecords(t, n, 20)
	awaitItem(t, n, verdict.Warn, "is behind")
	n.Run("mirror", "failover", "standby", "--yes")
	write(t, n, 20, 30)
	must.NoError(t, n.Stop())
	if held := uploads.Load(); held > 1 {
		t.Errorf("%d uploads were held, so something has waited until the first timed out", held)
	}

	p.reset(nil)
	repaired := float64(time.Now().UnixMilli()) / 1000
	n.StartReady()
	awaitRecords(t, n, url, 30)
	await.NoErrorEvery(t, 200*time.Millisecond, waitLimit, "the metrics have the gap", func() error {
		// A slow upload on a busy machine leaves further gaps.
		if m := scrape(t, n); m["gaps"] == 0 || m["oldest_timestamp_seconds"] == 0 || m["last_gap_timestamp_seconds"] < repaired {
			return fmt.Errorf("they are %v", m)
		}
		return nil
	})
	awaitItem(t, n, verdict.Pass, " gap", "the latest from")
}

func TestARebuildResumesAfterAKill(t *testing.T) {
	const records = 3000 // twelve packs, of which eight are read at once
	s := seaweed.Start(t)
	url, p := s.CreateBucket(seaweed.Versioned), startProxy(t, s)
	lost := startNode(t, "archive.url="+url, quickUploads)
	write(t, lost, 0, records)
	awaitRecords(t, lost, url, records)
	lost.Kill()
	packs := slices.DeleteFunc(s.Objects(seaweed.Versioned), func(o types.Object) bool { return !strings.Contains(*o.Key, catalog.PackDir) })

	n, ended := startNode(t, "archive.url="+seaweed.URL(p.endpoint, seaweed.Versioned)), make(chan error)
	p.reset(func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, *packs[len(packs)-1].Key) })
	go func() {
		_, err := n.Try("archive", "rebuild")
		ended <- err
	}()
	p.awaitHeld(t)
	n.Kill()
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "To resume") {
		t.Errorf("the interrupted rebuild says: %v", err)
	}
	p.reset(nil)
	n.StartReady()
	n.Run("archive", "rebuild")
	if again := p.count(catalog.PackDir); again >= len(packs) {
		t.Errorf("%d of %d packs were read again", again, len(packs))
	}
	wantRecords(t, n, records)
}
