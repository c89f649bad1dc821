package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
)

// Service is a node's access to the bucket.
type Service struct {
	// ID names this cluster's own archive.
	ID string
	// URL lets the nodes compare their settings.
	URL       string
	Bucket    bucket.Bucket
	Uploader  *Uploader
	Downloads *Downloads
}

// IDs returns the bucket's archives apart from one, oldest first.
func IDs(ctx context.Context, b bucket.Bucket, except string) ([]string, error) {
	ids, err := b.Dirs(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list the archive: %w", err)
	}
	return slices.DeleteFunc(ids, func(id string) bool { return id == except || !catalog.IsArchiveID(id) }), nil
}

// Describe gives the period and the last topics of each archive, for an operator who must choose one.
func Describe(ctx context.Context, b bucket.Bucket, ids []string) string {
	var texts []string
	for _, id := range ids {
		text, err := describe(ctx, b, id)
		if err != nil {
			text = err.Error()
		}
		texts = append(texts, id+" ("+text+")")
	}
	return strings.Join(texts, "; ")
}

func describe(ctx context.Context, b bucket.Bucket, id string) (string, error) {
	ix := newIndex(b, id)
	if err := ix.follow(ctx, 0); err != nil {
		return "", err
	}
	p, err := ix.pointOf(ctx, ix.readable())
	if err != nil || p.Time == 0 {
		return "no state can be read", err
	}
	var names []string
	for _, t := range p.Topics {
		names = append(names, t.Name)
	}
	when := func(at types.Millis) string {
		return time.UnixMilli(int64(at)).UTC().Format("2006-01-02T15:04:05.000Z")
	}
	text := fmt.Sprintf("from %s to %s, with %s", when(ix.Listing.Beginning()), when(p.Time), phrase.Count(len(names), "topic"))
	if len(names) > 0 {
		text += ": " + phrase.Names(names)
	}
	return text, nil
}

// Choose lists the archive with an id. Without one, it takes the only archive apart from own.
func Choose(ctx context.Context, b bucket.Bucket, id, own string) (*Index, error) {
	ids, err := IDs(ctx, b, own)
	switch {
	case err != nil:
		return nil, err
	case id != "" && id == own:
		return nil, errors.New("that is this cluster's own archive; restore from it with `tidemark mirror restore` and " +
			"the same --archive")
	case len(ids) == 0:
		return nil, errors.New("there is no archive to read at that URL")
	case id == "" && len(ids) == 1:
		id = ids[0]
	case !slices.Contains(ids, id):
		return nil, fmt.Errorf("choose one of these archives with --archive, oldest first: %s", Describe(ctx, b, ids))
	}
	return List(ctx, b, id)
}
