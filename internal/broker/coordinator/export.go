package coordinator

import (
	"log/slog"
	"math"

	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/logread"
)

// ReadContents replays any replica of the offsets topic as its coordinator would. It also returns the epoch
// in which each producer last committed offsets.
func ReadContents(c *logread.Cursor, image *meta.Image) (group.Contents, map[types.ProducerID]int16, error) {
	table := group.NewTable(group.Config{
		MaxSize: math.MaxInt,
		Share:   func(string) share.Settings { return share.Settings{} },
		Streams: func(string) streams.Settings { return streams.Settings{} },
		Ageing: func(_ string, tp types.TopicPartition) group.Ageing {
			return group.Ageing{PromotedAt: promotedAt(image, tp)}
		},
	})
	r := loader{table: table, shareKeys: shareKeys{}, logger: slog.New(slog.DiscardHandler)}
	epochs := map[types.ProducerID]int16{}
	for c.Next() {
		if c.Header.IsTransactional() && !c.Header.IsControl() {
			epochs[c.Header.ProducerID] = c.Header.ProducerEpoch
		}
		if err := r.replay(&c.Header, c.Raw); err != nil {
			return group.Contents{}, nil, err
		}
	}
	table.SetTopics(&topicsView{image: image, version: 1})
	table.Loaded(0, new(group.Effects))
	return table.Contents(), epochs, c.Err()
}

func promotedAt(image *meta.Image, tp types.TopicPartition) types.Millis {
	if t, ok := image.TopicByName(tp.Topic); ok {
		rec, _ := image.Partition(t.ID, tp.Partition)
		if made := rec.LastPromotion(); made != nil {
			return made.At
		}
	}
	return 0
}

// EncodeRecord returns a record's key and value with Kafka's key types.
func EncodeRecord(r group.Record) (key, value []byte) { return encodeRecord(r) }
