package hanging

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// fakeKafka has two brokers, and topics with one partition.
type fakeKafka struct {
	open        []source.PartitionTransaction
	states      [2]string // of the producer, by broker
	authorizer  bool
	coordinator source.Partition
	// listed runs after each ListTransactions.
	listed  func(*fakeKafka)
	markers []batch.Marker
}

func (k *fakeKafka) Metadata(_ context.Context, topics []string) (*source.Metadata, error) {
	t := source.Topic{Name: topics[0], Partitions: []source.Partition{{}}}
	if t.Name == stateTopic {
		t.Partitions[0] = k.coordinator
	}
	return &source.Metadata{Brokers: []source.Broker{{ID: 0}, {ID: 1}}, Topics: []source.Topic{t}}, nil
}

func (k *fakeKafka) PartitionTransactions(context.Context, types.BrokerID, []types.TopicPartition) ([]source.PartitionTransaction, error) {
	return slices.Clone(k.open), nil
}

func (k *fakeKafka) Transactors(_ context.Context, broker types.BrokerID, producers []types.ProducerID) (list []source.Transactor, err error) {
	if k.states[broker] != "" {
		list = []source.Transactor{{Name: "app", ID: producers[0], State: k.states[broker]}}
	}
	if k.listed != nil {
		k.listed(k)
	}
	return list, nil
}

func (k *fakeKafka) HasAuthorizer(context.Context, types.BrokerID) (bool, error) {
	return k.authorizer, nil
}

func (k *fakeKafka) AppendMarkers(_ context.Context, _ types.BrokerID, _ types.TopicPartition, markers []batch.Marker) error {
	k.markers, k.open = append(k.markers, markers...), nil
	return nil
}

func TestOnlyProvenTransactionsAreAborted(t *testing.T) { synctest.Test(t, abortOnlyProven) }

func abortOnlyProven(t *testing.T) {
	for name, c := range map[string]struct {
		kafka fakeKafka
		want  Verdict
	}{
		"completed":                      {fakeKafka{states: [2]string{"CompleteCommit"}, authorizer: true}, Hanging},
		"initialized again":              {fakeKafka{states: [2]string{"", "Empty"}}, Hanging},
		"expired":                        {fakeKafka{}, Hanging},
		"ongoing":                        {fakeKafka{states: [2]string{"Ongoing"}}, Alive},
		"committing":                     {fakeKafka{states: [2]string{"PrepareCommit"}}, Alive},
		"an unknown state":               {fakeKafka{states: [2]string{"Future"}}, Alive},
		"a former coordinator first":     {fakeKafka{states: [2]string{"CompleteAbort", "Ongoing"}}, Alive},
		"a former coordinator second":    {fakeKafka{states: [2]string{"Ongoing", "CompleteAbort"}}, Alive},
		"written to meanwhile":           {fakeKafka{states: [2]string{"Empty"}, listed: func(k *fakeKafka) { k.open[0].LastAt++ }}, Alive},
		"a coordinator is being elected": {fakeKafka{listed: func(k *fakeKafka) { k.states[0] = "Ongoing" }}, Alive},
		"hidden by ACLs":                 {fakeKafka{authorizer: true}, Unproven},
		"a coordinator is down":          {fakeKafka{coordinator: source.Partition{Leader: types.NoBroker}}, Unproven},
		"a coordinator moves":            {fakeKafka{listed: func(k *fakeKafka) { k.coordinator.LeaderEpoch++ }}, Unproven},
	} {
		k := &c.kafka
		k.open = []source.PartitionTransaction{{TopicPartition: types.TopicPartition{Topic: "t"}, Producer: 7, Epoch: 3, FirstOffset: 10, CoordinatorEpoch: 5}}
		found, err := Find(t.Context(), k, []string{"t"})
		if err != nil || len(found) != 1 || found[0].Verdict != c.want {
			t.Fatalf("%s: found %+v, %v; want the verdict %d", name, found, err, c.want)
		}
		wantMarkers, wantErr := []batch.Marker{{Kind: batch.Abort, ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 5}}, error(nil)
		if c.want != Hanging {
			wantMarkers, wantErr = nil, ErrNotHanging
		}
		confirmed := []meta.HangingTransaction{found[0].Identity()}
		for range 2 {
			if err := Abort(t.Context(), k, confirmed, nil); !errors.Is(err, wantErr) || !slices.Equal(k.markers, wantMarkers) {
				t.Errorf("%s: the abort wrote %+v and returned %v", name, k.markers, err)
			}
		}
		if err := Abort(t.Context(), k, confirmed, confirmed); (err != nil) != (c.want == Alive) || (len(k.markers) == 0) != (err != nil) {
			t.Errorf("%s: the abort of a copied transaction wrote %+v and returned %v", name, k.markers, err)
		}
	}
}

func TestALaterTransactionOfTheProducerStays(t *testing.T) {
	k := &fakeKafka{open: []source.PartitionTransaction{{TopicPartition: types.TopicPartition{Topic: "t"}, Producer: 7, FirstOffset: 12}}}
	earlier := []meta.HangingTransaction{{Topic: "t", Producer: 7, FirstOffset: 10}}
	if err := Abort(t.Context(), k, earlier, nil); err != nil || len(k.markers) > 0 {
		t.Errorf("the abort wrote %+v and returned %v", k.markers, err)
	}
}

// distantKafka takes a second for each request that an abort repeats.
type distantKafka struct {
	*fakeKafka
	written atomic.Int32
}

func (k *distantKafka) Metadata(_ context.Context, topics []string) (*source.Metadata, error) {
	t := source.Topic{Name: topics[0]}
	for _, open := range k.open {
		t.Partitions = append(t.Partitions, source.Partition{Partition: open.Partition})
	}
	<-time.After(time.Second)
	return &source.Metadata{Brokers: []source.Broker{{}}, Topics: []source.Topic{t}}, nil
}

func (k *distantKafka) AppendMarkers(
	_ context.Context, _ types.BrokerID, _ types.TopicPartition, m []batch.Marker,
) error {
	<-time.After(time.Second)
	k.written.Add(int32(len(m)))
	return nil
}

func TestManyTransactionsShareTheirRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &distantKafka{fakeKafka: &fakeKafka{}}
		var confirmed []meta.HangingTransaction
		for n := range int32(200) {
			open := source.PartitionTransaction{TopicPartition: types.TopicPartition{Topic: "t", Partition: n / 2}}
			open.Producer = types.ProducerID(n % 2)
			k.open = append(k.open, open)
			confirmed = append(confirmed, Transaction{PartitionTransaction: open}.Identity())
		}
		began := time.Now()
		err := Abort(t.Context(), k, confirmed, nil)
		if err != nil || k.written.Load() != 200 || time.Since(began) > 20*time.Second {
			t.Errorf("%d markers in %s: %v", k.written.Load(), time.Since(began), err)
		}
	})
}
