// Package bucket defines the object storage of an archive, and implements it in a directory.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
)

// ErrNotFound is matched by the error for an object, a version or a range that does not exist.
var ErrNotFound = errors.New("not found")

// Bucket stores objects under names with slashes. Its methods may be called from any goroutine.
type Bucket interface {
	// Put returns the id of the new version, which is empty if the bucket has no versions.
	Put(ctx context.Context, name string, data []byte) (versionID string, err error)
	// Get reads size bytes from a position. An empty versionID means the current version.
	Get(ctx context.Context, name, versionID string, position, size int64) ([]byte, error)
	// Scan passes on the versions and delete markers whose names start with prefix and sort behind after, page by page,
	// for as long as take returns true. They are sorted by name, and within a page the versions of one name are oldest first.
	Scan(ctx context.Context, prefix, after string, take func(page []Object, last bool) bool) error
	// Dirs returns the first path elements of all names.
	Dirs(ctx context.Context) ([]string, error)
	// Delete removes one version or delete marker permanently.
	Delete(ctx context.Context, name, versionID string) error
}

// List returns all that Scan finds under a prefix.
func List(ctx context.Context, b Bucket, prefix string) (all []Object, err error) {
	err = b.Scan(ctx, prefix, "", func(page []Object, _ bool) bool {
		all = append(all, page...)
		return true
	})
	return all, err
}

// Object is one version of an object.
type Object struct {
	Name, VersionID string
	Size            int64
	DeleteMarker    bool
}

// Location is a parsed archive URL.
type Location struct {
	// Dir is set for file://, and the other fields for s3://.
	Dir                      string
	Bucket, Prefix           string
	Endpoint, Region, KMSKey string
	PathStyle                bool
}

// Parse reads file:///DIRECTORY or s3://BUCKET/PREFIX?OPTIONS. Its errors do not repeat the URL, which may hold a secret by mistake.
func Parse(text string) (Location, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Fragment != "":
	case u.User != nil:
		return Location{}, errors.New("the archive's URL must not contain credentials; the AWS credential chain supplies them")
	case u.Scheme == "file" && u.Host == "" && u.RawQuery == "" && filepath.IsAbs(u.Path):
		return Location{Dir: filepath.Clean(u.Path)}, nil
	case u.Scheme == "s3" && u.Host != "" && u.Port() == "":
		return parseS3(u)
	}
	return Location{}, errors.New("the archive's URL must be s3://BUCKET/PREFIX or file:///DIRECTORY")
}

func parseS3(u *url.URL) (Location, error) {
	l := Location{Bucket: u.Host}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		l.Prefix = prefix + "/"
	}
	options, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return l, errors.New("the options of the archive's URL must have the form ?NAME=VALUE&NAME=VALUE")
	}
	for name := range options {
		switch value := options.Get(name); name {
		case "endpoint":
			at, err := url.Parse(value)
			if err != nil || at.Host == "" || at.User != nil || at.Scheme != "http" && at.Scheme != "https" {
				return l, errors.New("the archive's endpoint must be https://HOST:PORT or http://HOST:PORT")
			}
			l.Endpoint = value
		case "region":
			l.Region = value
		case "kms-key":
			l.KMSKey = value
		case "path-style":
			l.PathStyle, err = strconv.ParseBool(value)
			if err != nil {
				return l, errors.New("the archive's path-style must be true or false")
			}
		default:
			return l, fmt.Errorf("the archive's URL has the unknown option %q; use endpoint, region, path-style or kms-key", name)
		}
	}
	return l, nil
}
