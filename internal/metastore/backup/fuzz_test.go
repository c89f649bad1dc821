package backup_test

import (
	"bytes"
	"testing"

	"tidemark/internal/metastore/backup"
)

// FuzzRead splices bytes into a backup: it must be rejected, or read as it was written.
func FuzzRead(f *testing.F) {
	f.Add(uint16(0), uint16(0), []byte{})
	f.Add(uint16(1), uint16(0), []byte(`"keys":99999999999,`))
	var file []byte
	f.Fuzz(func(t *testing.T, at, drop uint16, insert []byte) {
		if file == nil {
			_, file = take(t, filled(t))
		}
		from := int(at) % len(file)
		read, err := backup.Read(bytes.NewReader(bytes.Join([][]byte{file[:from], file[min(from+int(drop), len(file)):]}, insert)))
		if err != nil {
			return
		}
		var again bytes.Buffer
		if err := read.Write(&again); err != nil || !bytes.Equal(again.Bytes(), file) {
			t.Errorf("accepted a different backup: %v\n%s", err, &again)
		}
	})
}
