package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"

	"tidemark/internal/storage/archive/bucket"
)

// idleConnections keeps those of a reader's parallel requests open.
const idleConnections = 512

type s3Bucket struct {
	at bucket.Location
	// reached is set once a request has succeeded, versioned once a listing of versions has, and unversioned once
	// the store has shown that it cannot make one.
	reached, versioned, unversioned atomic.Bool

	mu     sync.Mutex
	client *s3.Client
}

// connect loads the AWS configuration at the first request, so that a broken one cannot stop a node.
func (b *s3Bucket) connect(ctx context.Context) (*s3.Client, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.client != nil {
		return b.client, nil
	}
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(b.at.Region), config.WithLogger(logging.Nop{}))
	if err != nil {
		return nil, fmt.Errorf("cannot load the AWS configuration: %w", err)
	}
	if cfg.Region == "" && b.at.Endpoint == "" {
		return nil, errors.New("the bucket's region is unknown: add ?region=REGION to the archive's URL, or set AWS_REGION")
	}
	b.client = s3.NewFromConfig(cfg, func(o *s3.Options) {
		o.Region, o.UsePathStyle = cmp.Or(o.Region, "us-east-1"), b.at.PathStyle
		if b.at.Endpoint != "" {
			o.BaseEndpoint = &b.at.Endpoint
		}
		o.Retryer = aws.NopRetryer{}
		if client, ok := o.HTTPClient.(*awshttp.BuildableClient); ok {
			o.HTTPClient = client.WithTransportOptions(func(t *http.Transport) {
				t.MaxIdleConns, t.MaxIdleConnsPerHost, t.DisableCompression = idleConnections, idleConnections, true
			})
		}
		// Google changes the Accept-Encoding header before it checks the signature, so none is sent.
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			_, _ = stack.Finalize.Remove("DisableAcceptEncodingGzip") // fails only if the operation lacks it
			return nil
		})
		// Several stores reject chunked checksums. Put sends Content-MD5, which Object Lock accepts.
		o.RequestChecksumCalculation, o.ResponseChecksumValidation = aws.RequestChecksumCalculationWhenRequired, aws.ResponseChecksumValidationWhenRequired
	})
	return b.client, nil
}

func (b *s3Bucket) key(name string) *string { return aws.String(b.at.Prefix + name) }

func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func (b *s3Bucket) Put(ctx context.Context, name string, data []byte) (versionID string, err error) {
	sum := md5.Sum(data)
	in := s3.PutObjectInput{
		Bucket: &b.at.Bucket, Key: b.key(name), ContentMD5: aws.String(base64.StdEncoding.EncodeToString(sum[:])),
	}
	if b.at.KMSKey != "" {
		in.ServerSideEncryption, in.SSEKMSKeyId = types.ServerSideEncryptionAwsKms, &b.at.KMSKey
	}
	err = b.do(ctx, writePatience, func(ctx context.Context, client *s3.Client, progress func()) error {
		body := bytes.NewReader(data)
		in.Body = struct {
			io.Reader
			io.Seeker
		}{watched{body, progress}, body}
		out, err := client.PutObject(ctx, &in)
		if err == nil {
			versionID = aws.ToString(out.VersionId)
		}
		return err
	})
	return versionID, err
}

// Get continues an interrupted download where it ended. Its callers compare checksums.
func (b *s3Bucket) Get(ctx context.Context, name, versionID string, position, size int64) ([]byte, error) {
	if size == 0 {
		return nil, nil
	}
	var data []byte
	err := b.do(ctx, readPatience, func(ctx context.Context, client *s3.Client, progress func()) error {
		have := int64(len(data))
		out, err := client.GetObject(ctx, &s3.GetObjectInput{
			Bucket: &b.at.Bucket, Key: b.key(name), VersionId: optional(versionID),
			Range: aws.String(fmt.Sprintf("bytes=%d-%d", position+have, position+size-1)),
		})
		if isAbsent(err) {
			return bucket.ErrNotFound
		} else if err != nil {
			return err
		}
		defer out.Body.Close()
		if out.ContentLength != nil && *out.ContentLength < size-have {
			return fmt.Errorf("the object is too short: %w", bucket.ErrNotFound)
		}
		data = slices.Grow(data, int(size-have))
		n, err := io.ReadFull(watched{out.Body, progress}, data[have:size])
		data = data[:len(data)+n]
		if err != nil {
			return fmt.Errorf("%w: %w", errInterrupted, err)
		}
		return nil
	})
	return data, err
}

// isAbsent includes a version id of another bucket, which a copied archive has.
func isAbsent(err error) bool {
	if api, ok := errors.AsType[smithy.APIError](err); ok && api.ErrorCode() == "InvalidArgument" {
		return true
	}
	return slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed,
		http.StatusRequestedRangeNotSatisfiable}, statusOf(err))
}

func (b *s3Bucket) Delete(ctx context.Context, name, versionID string) error {
	return b.do(ctx, writePatience, func(ctx context.Context, client *s3.Client, _ func()) error {
		_, err := client.DeleteObject(ctx, &s3.DeleteObjectInput{
			Bucket: &b.at.Bucket, Key: b.key(name), VersionId: optional(versionID),
		})
		return err
	})
}
