package store

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"tidemark/internal/storage/archive/bucket"
)

// query asks for one page of a listing. Its names include the location's prefix.
type query struct {
	prefix, delimiter string
	// after and afterVersion continue a listing of versions, and token one of objects.
	after, afterVersion, token string
}

type page struct {
	objects []bucket.Object
	dirs    []types.CommonPrefix
	// next is nil for the last page.
	next *query
}

var errNoMarker = errors.New("the store does not say where its listing continues")

// pages lists versions, so that a delete marker hides nothing. If the store has no such listing, or one that
// cannot be continued in Amazon's way, it lists the current objects.
func (b *s3Bucket) pages(ctx context.Context, q query, take func(page) bool) error {
	for {
		var p page
		err := b.do(ctx, readPatience, func(ctx context.Context, client *s3.Client, _ func()) (err error) {
			if !b.unversioned.Load() {
				p, err = b.versionsPage(ctx, client, q)
				b.versioned.CompareAndSwap(false, err == nil)
				unsupported := statusOf(err) == http.StatusNotImplemented && !b.versioned.Load()
				if !unsupported && !errors.Is(err, errNoMarker) {
					return err
				}
				b.unversioned.Store(true)
			}
			p, err = b.objectsPage(ctx, client, q)
			return err
		})
		if err != nil || !take(p) || p.next == nil {
			return err
		}
		q = *p.next
	}
}

func (b *s3Bucket) name(key *string) string {
	return strings.TrimPrefix(aws.ToString(key), b.at.Prefix)
}

func (b *s3Bucket) versionsPage(ctx context.Context, client *s3.Client, q query) (p page, err error) {
	out, err := client.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: &b.at.Bucket, Prefix: &q.prefix,
		Delimiter: optional(q.delimiter), KeyMarker: optional(q.after), VersionIdMarker: optional(q.afterVersion)})
	if err != nil {
		return p, err
	}
	for _, v := range slices.Backward(out.Versions) { // S3 lists the newest version first
		p.objects = append(p.objects, bucket.Object{
			Name: b.name(v.Key), VersionID: aws.ToString(v.VersionId), Size: aws.ToInt64(v.Size),
		})
	}
	for _, m := range out.DeleteMarkers {
		p.objects = append(p.objects, bucket.Object{
			Name: b.name(m.Key), VersionID: aws.ToString(m.VersionId), DeleteMarker: true,
		})
	}
	p.dirs = out.CommonPrefixes
	if aws.ToBool(out.IsTruncated) {
		p.next = &query{q.prefix, q.delimiter, aws.ToString(out.NextKeyMarker), aws.ToString(out.NextVersionIdMarker), ""}
		if p.next.after == "" || *p.next == q {
			return p, errNoMarker
		}
	}
	return p, nil
}

func (b *s3Bucket) objectsPage(ctx context.Context, client *s3.Client, q query) (p page, err error) {
	out, err := client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &b.at.Bucket, Prefix: &q.prefix,
		Delimiter: optional(q.delimiter), StartAfter: optional(q.after), ContinuationToken: optional(q.token)})
	if err != nil {
		return p, err
	}
	for _, o := range out.Contents {
		p.objects = append(p.objects, bucket.Object{Name: b.name(o.Key), Size: aws.ToInt64(o.Size)})
	}
	p.dirs = out.CommonPrefixes
	if aws.ToBool(out.IsTruncated) {
		p.next = &query{prefix: q.prefix, delimiter: q.delimiter, token: aws.ToString(out.NextContinuationToken)}
		if p.next.token == "" || *p.next == q {
			return p, errNoMarker
		}
	}
	return p, nil
}

func (b *s3Bucket) Scan(ctx context.Context, prefix, after string, take func([]bucket.Object, bool) bool) error {
	q := query{prefix: *b.key(prefix)}
	if after != "" {
		q.after = *b.key(after)
	}
	return b.pages(ctx, q, func(p page) bool {
		// a store may ignore the marker
		objects := slices.DeleteFunc(p.objects, func(o bucket.Object) bool { return o.Name <= after })
		slices.SortStableFunc(objects, func(a, b bucket.Object) int { return cmp.Compare(a.Name, b.Name) })
		return take(objects, p.next == nil)
	})
}

func (b *s3Bucket) Dirs(ctx context.Context) (names []string, err error) {
	err = b.pages(ctx, query{prefix: b.at.Prefix, delimiter: "/"}, func(p page) bool {
		for _, dir := range p.dirs {
			names = append(names, strings.TrimSuffix(b.name(dir.Prefix), "/"))
		}
		return true
	})
	return names, err
}
