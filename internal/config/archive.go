package config

import (
	"regexp"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
)

// Archive is the archive in object storage. Only the node's static configuration can set it, so
// that the admin token can neither turn it off nor send it elsewhere.
type Archive struct {
	// URL is empty if there is no archive.
	URL                   string
	IntervalMs, RefreshMs types.Millis
	Exclude               string
	ReadOnly              bool
}

// Excluded returns the expression for the whole names of the topics that are not archived.
func (a Archive) Excluded() (*regexp.Regexp, error) {
	if _, err := regexp.Compile(a.Exclude); err != nil {
		return nil, err
	}
	return regexp.Compile("^(?:" + a.Exclude + ")$")
}

func keysArchive() []key {
	return []key{
		{name: "archive.url", rule: text(), bind: func(b *Broker) any { return &b.Archive.URL }, doc: "Where the node archives records, topic settings, group offsets, ACLs and quotas: `s3://BUCKET/PREFIX` or `file:///DIRECTORY`. An S3 URL takes the options endpoint, region, path-style and kms-key. Empty: there is no archive. Only the node's static configuration can set it."},
		{name: "archive.interval.ms", def: "60000", rule: ints(50, 3_600_000), bind: func(b *Broker) any { return &b.Archive.IntervalMs }, doc: "Interval between uploads, and so the precision of a restore from the archive."},
		{name: "archive.refresh.ms", def: "691200000", rule: longs(1000), bind: func(b *Broker) any { return &b.Archive.RefreshMs }, doc: "A log that still has records which were archived this long ago is uploaded again, so that the old objects can expire."},
		{name: "archive.exclude", rule: text(), bind: func(b *Broker) any { return &b.Archive.Exclude }, doc: "RE2 expression for the whole names of topics that are not archived."},
		{name: "archive.read.only", def: "false", rule: boolean(), bind: func(b *Broker) any { return &b.Archive.ReadOnly },
			doc: "The node restores and rebuilds from archive.url, and uploads nothing. Use it to rehearse a rebuild."},
	}
}

func (b *Broker) checkArchive(fault func(name, allowed string)) {
	if _, err := bucket.Parse(b.Archive.URL); err != nil && b.Archive.URL != "" {
		fault("archive.url", "a valid URL ("+err.Error()+")")
	}
	if _, err := b.Archive.Excluded(); err != nil {
		fault("archive.exclude", "an RE2 expression")
	}
}
