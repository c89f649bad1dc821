package lossguard

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// logOf builds a log with one offset for each word, and counts its fetches. "7k" is a transactional record of producer
// 7 with the key k, "7+" its commit and "7-" its abort. "." is an empty offset, and "|" begins a leader epoch. Any
// other word is the key of a plain record.
func logOf(t *testing.T, words string, fetches *int) Log {
	type ended struct {
		Aborted
		marker types.Offset
	}
	var batches [][]byte
	var aborted []ended
	var epoch types.LeaderEpoch
	open, sequences := map[types.ProducerID]types.Offset{}, map[types.ProducerID]int32{}
	for word := range strings.FieldsSeq(words) {
		at, producer := types.Offset(len(batches)), types.ProducerID(word[0]-'0')
		first, isOpen := open[producer]
		var options batch.BuilderOptions
		var raw []byte
		switch {
		case word == "|":
			epoch++
			continue
		case word == ".":
			batches = append(batches, nil)
			continue
		case word[1:] == "+":
			raw = batch.NewMarker(batch.Commit, producer, 0, 0, 1)
			delete(open, producer)
		case word[1:] == "-":
			raw = batch.NewMarker(batch.Abort, producer, 0, 0, 1)
			delete(open, producer)
			if isOpen {
				aborted = append(aborted, ended{Aborted{producer, first}, at})
			}
		case len(word) == 2:
			options.Transactional = true
			options.Producer = &batch.Producer{ID: producer, BaseSequence: sequences[producer]}
			sequences[producer]++
			if !isOpen {
				open[producer] = at
			}
			fallthrough
		default:
			builder := batch.NewBuilder(options)
			builder.Append(1, []byte(word[len(word)-1:]), []byte("value"))
			var err error
			if raw, err = builder.Build(); err != nil {
				t.Fatal(err)
			}
		}
		batch.Stamp(raw, at, epoch)
		batches = append(batches, raw)
	}
	l := Log{Stable: types.Offset(len(batches))}
	for _, first := range open {
		l.Stable = min(l.Stable, first)
	}
	l.Fetch = func(from types.Offset, _ int) (records []byte, overlapping []Aborted, _ error) {
		*fetches++
		to := from
		for ; to < l.Stable && (to < from+3 || len(records) == 0); to++ {
			records = slices.Concat(records, batches[to])
		}
		for _, a := range aborted {
			if a.marker >= from && a.First < to {
				overlapping = append(overlapping, a.Aborted)
			}
		}
		return records, overlapping, nil
	}
	return l
}

func TestWhatAPlanMayAssume(t *testing.T) {
	const passes, waits = -1, -2
	filler := strings.Repeat("x ", 30)
	for name, c := range map[string]struct {
		here, kafka             string
		assumed, mirrored, want types.Offset
	}{
		"equal logs":                        {"a 7b 7+ | c", "a 7b 7+", 3, 3, passes},
		"nothing mirrored":                  {"| a", "b", 0, 0, passes},
		"lost records that are copied":      {"a b 7c 7+", "a", 1, 4, passes},
		"a tail":                            {"a 7b | 7-", "a 7b c 7+", 2, 2, passes},
		"a reopened transaction":            {"7a b | 7-", "7a b | 7-", 2, 2, passes},
		"commits written again":             {"7a 8b 7+ 8+", "7a 8b | 8+ 7+", 4, 4, passes},
		"compacted at Kafka":                {"a b a 7c 7+ c", ". b a . . c", 6, 6, passes},
		"records that a return has written": {"a 7b 7+ c", "a | 9b 9+ c", 4, 4, passes},
		"two commits lost":                  {"7a 8b 7+ 8+", "7a 8b | 8- 7-", 4, 4, 1},
		"a commit lost long after":          {"7a 7+ 7b " + filler + "7+", "7a 7+ 7b " + filler + "| 7-", 34, 34, 2},
		"a commit above Kafka's end":        {"7a b c 7+", "7a b | 7-", 2, 4, 0},
		"a kept transaction":                {"7a " + filler + "| 7b 7+", "7a " + filler + "| 7-", 31, 31, 0},
		"aborted and cleaned":               {"7a 7+ 7b c 7+", "7a 7+ . c | 7-", 5, 5, 2},
		"cleaned for a later value":         {"7a 7+ 7b b 7+", "7a 7+ . b | 7+", 5, 5, passes},
		"another record":                    {"a b c", "a | b d", 3, 3, 2},
		"a marker in place of a record":     {"a b", "a | 7-", 2, 2, 1},
		"still open at Kafka":               {"7a b 7+", "7a b", 2, 3, waits},
		"still open here":                   {"7a b", "7a b | 7-", 2, 2, waits},
	} {
		err := Check(logOf(t, c.here, new(int)), logOf(t, c.kafka, new(int)), c.assumed, c.mirrored)
		got := types.Offset(passes)
		if loss, isLoss := errors.AsType[*Loss](err); isLoss {
			got = loss.Offset
		} else if err != nil {
			got = waits
		}
		if got != c.want {
			t.Errorf("%s: got %d (%v), want %d", name, got, err, c.want)
		}
	}
}

func TestOneFetchFromKafkaIsEnoughForALogThatHasLostNothing(t *testing.T) {
	whole := "7a " + strings.Repeat("8b 8+ c ", 100) + "| 7-"
	compacted := "7a " + strings.Repeat(". ", 300) + "| 7-"
	for name, here := range map[string]string{"equal": whole, "compacted here": compacted} {
		var fetches int
		if err := Check(logOf(t, here, new(int)), logOf(t, whole, &fetches), 301, 301); err != nil || fetches != 1 {
			t.Errorf("%s: %d fetches: %v", name, fetches, err)
		}
	}
}
