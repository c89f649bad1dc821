// Package store opens the bucket that a URL names. Only this package links the S3 client.
package store

import "tidemark/internal/storage/archive/bucket"

// Open returns the bucket of a URL. It contacts nothing.
func Open(url string) (bucket.Bucket, error) {
	l, err := bucket.Parse(url)
	switch {
	case err != nil:
		return nil, err
	case l.Dir != "":
		return bucket.Directory(l.Dir), nil
	}
	return &s3Bucket{at: l}, nil
}
