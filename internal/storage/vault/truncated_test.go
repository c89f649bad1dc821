package vault

import (
	"io"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func TestTheTailsOfAllReplicasShareOneEntry(t *testing.T) {
	options := Options{FS: vfs.OS(), Dir: t.TempDir(), MaxBytes: -1, MaxAge: -1, Now: func() types.Millis { return 1 }}
	v, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	tp := types.TopicPartition{Topic: "orders"}
	// Each letter of a tail is the value of one batch, and the tail is its own digest.
	for at, tail := range []string{"ab", "abcd", "abc", "ax"} {
		removal := log.Removal{TopicPartition: tp, Cause: CauseSourceTail, To: types.Offset(len(tail)), At: types.Millis(at)}
		id, err := v.Import(removal, func(w io.Writer) error {
			for n := range tail {
				builder := batch.NewBuilder(batch.BuilderOptions{BaseOffset: types.Offset(n)})
				builder.Append(1, nil, []byte{tail[n]})
				raw, _ := builder.Build() // it has a record
				if _, err := w.Write(raw); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			err = v.NoteTruncated(id, Truncated{Digests: []string{tail}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if v, err = Open(options); err != nil {
		t.Fatal(err)
	}
	entries := v.EntriesOf(tp)
	if len(entries) != 2 || !slices.Equal(entries[0].Truncated.Digests, []string{"ab", "abc", "abcd"}) ||
		!slices.Equal(entries[1].Truncated.Digests, []string{"ax"}) {
		t.Errorf("the vault has %+v", entries)
	}
}
