package vault

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func TestADamagedTailIsSavedAgain(t *testing.T) {
	v, err := Open(Options{FS: vfs.OS(), Dir: t.TempDir(), MaxBytes: -1, MaxAge: -1, Now: func() types.Millis { return 1 }})
	if err != nil {
		t.Fatal(err)
	}
	builder := batch.NewBuilder(batch.BuilderOptions{})
	builder.Append(1, nil, []byte("value"))
	raw, _ := builder.Build() // it has a record
	removal := log.Removal{TopicPartition: types.TopicPartition{Topic: "orders"}, Cause: CauseSourceTail, To: 1}
	save := func() string {
		id, err := v.Import(removal, func(w io.Writer) error {
			_, err := w.Write(raw)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	first, err := v.Show(save())
	if err != nil {
		t.Fatal(err)
	}
	damaged := append([]byte{}, raw...)
	damaged[len(damaged)-2] ^= 1
	if err := os.WriteFile(filepath.Join(first.dir, first.Files[0].Name), damaged, 0o600); err != nil {
		t.Fatal(err)
	}
	second := save()
	if err := v.Batches(second, func(_ *batch.Header, raw []byte) error { return batch.VerifyCRC(raw) }); err != nil {
		t.Errorf("the tail's entry after a second save: %v", err)
	}
	if third := save(); third != second {
		t.Errorf("an intact tail is saved again as %s, next to %s", third, second)
	}
}
