//go:build kafka

package spring

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

const waitLimit = 3 * time.Minute

var topics = []string{"in", "out", "own"}

// application drives the Spring Boot application.
type application struct {
	*Application
	t       *testing.T
	address string
}

func startApplication(t *testing.T, address string) *application {
	return &application{Application: Start(t, address), t: t, address: address}
}

func numbers(from, to int) (list []int) {
	for n := from; n < to; n++ {
		list = append(list, n)
	}
	return list
}

// work writes each number to the input, and has the application write it to its own topic. It takes turns, so that
// one producer of the pool runs both kinds of transaction.
func (a *application) work(values []int) {
	a.t.Helper()
	for _, n := range values {
		record := kgo.KeyStringRecord(strconv.Itoa(n), strconv.Itoa(n))
		record.Topic = "in"
		must.NoError(a.t, kclient.Produce(a.t.Context(), a.address, []*kgo.Record{record}))
		a.await("out", n)
		_, err := fmt.Fprintln(a.Input, n)
		must.NoError(a.t, err)
		a.await("own", n)
	}
}

func (a *application) await(topic string, value int) {
	a.t.Helper()
	await.Within(a.t, waitLimit, fmt.Sprint(topic, " has ", value), func() bool {
		return slices.Contains(a.read(topic), value)
	})
}

// read returns a topic's committed values, sorted.
func (a *application) read(topic string) (values []int) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), waitLimit)
	defer cancel()
	records, err := kclient.Read(ctx, a.address, kclient.Committed, []string{topic})
	must.NoError(a.t, err)
	for _, text := range kclient.Values(records) {
		n, err := strconv.Atoi(text)
		must.NoError(a.t, err)
		values = append(values, n)
	}
	slices.Sort(values)
	return values
}

// All three topics have a tail. The application derives that of "out" again, but not that of "own".
func TestEveryAcknowledgedRecordIsAtKafkaOnceAfterAReturn(t *testing.T) {
	s := site.Start(t, site.Options{})
	admin := kclient.Admin(t, s.Kafka.Direct())
	defer admin.Close()
	created, err := admin.CreateTopics(t.Context(), 1, 1, nil, topics...)
	must.NoError(t, err, created.Error())
	app := startApplication(t, s.Address)
	app.work(numbers(0, 5))
	s.Standby.Mirror("create", "--source", s.Kafka.Direct())
	s.Standby.Mirror("wait")
	await.Within(t, waitLimit, "the check names the group", func() bool {
		report, _ := s.Standby.TryMirror("check") // it fails until the groups are copied
		return strings.Contains(report, "in transactions: copier")
	})

	s.Standby.Mirror("pause")
	app.work(numbers(5, 10))
	s.Kafka.Kill(1)
	app.End(syscall.SIGKILL)
	s.Standby.Mirror("failover", "--yes")
	app = startApplication(t, s.Standby.Direct())
	app.work(numbers(10, 15))
	s.Kafka.Restart(1)
	app.End(syscall.SIGTERM)

	s.Standby.ReturnAsRecommended()
	app = startApplication(t, s.Address)
	app.work(numbers(15, 20))
	for _, topic := range topics {
		if got := app.read(topic); !slices.Equal(got, numbers(0, 20)) {
			t.Errorf("%s has %v", topic, got)
		}
	}
	if status := s.Standby.Mirror("return", "--status"); !strings.Contains(status, "exactly-once output") {
		t.Errorf("the status is:\n%s", status)
	}
}
