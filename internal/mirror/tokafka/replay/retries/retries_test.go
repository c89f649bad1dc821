package retries

import (
	"math"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
	"tidemark/test/fixture/must"
)

// sent describes a batch with a record for each letter of values. A producer of 0 has no id.
type sent struct {
	producer      types.ProducerID
	epoch         int16
	sequence      int32
	values        string
	at, stampedAt types.Millis
	transactional bool
}

func logOf(t *testing.T, all []sent) Batches {
	var raw []byte
	var next types.Offset
	for _, s := range all {
		options := batch.BuilderOptions{BaseOffset: next, Transactional: s.transactional}
		if s.producer != 0 {
			options.Producer = &batch.Producer{ID: s.producer, Epoch: s.epoch, BaseSequence: s.sequence}
		}
		if s.stampedAt != 0 {
			options.LogAppendTime = &s.stampedAt
		}
		b := batch.NewBuilder(options)
		for _, value := range []byte(s.values) {
			b.Append(100+s.at, nil, []byte{value})
			next++
		}
		built, err := b.Build()
		must.NoError(t, err)
		raw = append(raw, built...)
	}
	return func(visit func(*batch.Header, []byte) error) error {
		for it := batch.Iterate(raw); it.Next(); {
			if err := visit(&it.Header, it.Raw); err != nil {
				return err
			}
		}
		return nil
	}
}

// A verdict has a sign for each record of the tail: R is retried, ? is in doubt, and a dot is missing.
func TestOnlyAProducersNumbersProveARetry(t *testing.T) {
	for name, c := range map[string]struct {
		tail, newer []sent
		isCopy      bool
		want        string
	}{
		"the last batch": {
			tail:  []sent{{producer: 1, values: "ab"}, {producer: 1, sequence: 2, values: "cd"}},
			newer: []sent{{producer: 1, sequence: 2, values: "cd"}, {producer: 1, sequence: 4, values: "e"}}, want: "..RR",
		},
		"with the brokers' timestamps": {
			tail:  []sent{{producer: 1, values: "a", stampedAt: 5}, {producer: 1, sequence: 1, values: "a", stampedAt: 5}},
			newer: []sent{{producer: 1, sequence: 1, values: "a", stampedAt: 900}}, want: ".R",
		},
		"with a new timestamp of the producer": {
			tail: []sent{{producer: 1, values: "a"}}, newer: []sent{{producer: 1, values: "a", at: 900}}, want: "R",
		},
		"a batch that was split": {
			tail:  []sent{{producer: 1, sequence: 7, values: "abc"}},
			newer: []sent{{producer: 1, sequence: 7, values: "a"}, {producer: 1, sequence: 8, values: "b"}}, want: "RR.",
		},
		"sequence numbers that wrap": {
			tail:  []sent{{producer: 1, sequence: math.MaxInt32, values: "ab"}},
			newer: []sent{{producer: 1, sequence: math.MaxInt32, values: "ab"}}, want: "RR",
		},
		"an equal record of another producer": {
			tail: []sent{{producer: 1, values: "a"}}, newer: []sent{{producer: 2, values: "a"}, {values: "a"}}, want: ".",
		},
		"an equal record with the next sequence number": {
			tail: []sent{{producer: 1, values: "a"}}, newer: []sent{{producer: 1, sequence: 1, values: "a"}}, want: ".",
		},
		"a sequence number that is used again": {
			tail: []sent{{producer: 1, values: "ab"}}, newer: []sent{{producer: 1, values: "b"}}, want: "..",
		},
		"a bumped epoch": {
			tail:  []sent{{producer: 1, sequence: 5, values: "ab"}, {producer: 1, sequence: 7, values: "c"}},
			newer: []sent{{producer: 1, epoch: 1, values: "cd"}, {producer: 1, epoch: 1, sequence: 2, values: "a", at: 1}},
			want:  "?.?",
		},
		"no producer id": {
			tail:  []sent{{values: "ab"}, {values: "b"}, {values: "c", at: 1}},
			newer: []sent{{values: "bc"}}, want: ".???",
		},
		"no producer id, and a timestamp of Kafka": {
			tail: []sent{{values: "ab", stampedAt: 5}}, newer: []sent{{values: "b", at: 900}}, want: ".?",
		},
		"no producer id, and a timestamp of the standby": {
			tail: []sent{{values: "ab"}}, newer: []sent{{values: "b", stampedAt: 900}}, want: ".?",
		},
		"a copy under another id": {
			tail:   []sent{{producer: 1, values: "ab"}, {producer: 1, sequence: 2, values: "c"}},
			newer:  []sent{{producer: 9, values: "b"}, {producer: 1, sequence: 2, values: "c"}},
			isCopy: true, want: ".?R",
		},
		"a transaction": {
			tail:  []sent{{producer: 1, values: "a", transactional: true}},
			newer: []sent{{producer: 1, values: "a", transactional: true}}, want: ".",
		},
	} {
		for _, size := range []int{1, recordsAtOnce} {
			var verdict vault.Retries
			search := Search{Tail: logOf(t, c.tail), Newer: logOf(t, c.newer), IsCopy: c.isCopy}
			must.NoError(t, search.addInParts(&verdict, size))
			var got strings.Builder
			for at := range types.Offset(len(c.want)) {
				switch {
				case verdict.IsRetried(at):
					got.WriteByte('R')
				case verdict.MayBeRetried(at):
					got.WriteByte('?')
				default:
					got.WriteByte('.')
				}
			}
			if got.String() != c.want {
				t.Errorf("%s, in parts of %d: the verdict is %s, want %s", name, size, &got, c.want)
			}
		}
	}
}
