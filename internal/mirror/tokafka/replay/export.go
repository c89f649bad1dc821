package replay

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"

	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

type exportedRecord struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	*vault.ExportedRecord
}

// Export writes the records that a replay would choose, as one JSON object per line.
func Export(ctx context.Context, r Request, w io.Writer) error {
	fates, err := transactions(ctx, &r)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(w)
	lines := json.NewEncoder(out)
	lines.SetEscapeHTML(false)
	err = eachSelected(ctx, &r, fates, new(Result), func(h *batch.Header, rec *batch.Record) error {
		return lines.Encode(exportedRecord{
			Topic: r.Entry.Topic, Partition: r.Entry.Partition, ExportedRecord: vault.Exported(h, nil, rec),
		})
	})
	return errors.Join(err, out.Flush())
}
