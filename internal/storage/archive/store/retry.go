package store

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"tidemark/internal/base/clock"
)

const (
	// A restore is a million reads that must all succeed. A failed upload is reported soon, and repeated by the next round.
	readPatience  = 5 * time.Minute
	writePatience = 15 * time.Second
	// firstPatience applies until a request has succeeded, so that a wrong address is reported soon.
	firstPatience = 2 * time.Second
	// stallTimeout ends an attempt that moves no bytes.
	stallTimeout = 30 * time.Second
)

var errInterrupted = errors.New("the transfer was interrupted")

// attempt makes one request. It calls progress whenever bytes have moved.
type attempt func(ctx context.Context, client *s3.Client, progress func()) error

// do repeats a request for a while after its first failure, unless the store has rejected it. The SDK's own
// retries would end after three attempts, and never cover a response's body.
func (b *s3Bucket) do(ctx context.Context, patience time.Duration, try attempt) error {
	client, err := b.connect(ctx)
	if err != nil {
		return err
	}
	if !b.reached.Load() {
		patience = firstPatience
	}
	err = once(ctx, client, try)
	giveUp := time.Now().Add(patience)
	for pause := 50 * time.Millisecond; isTransient(err) && time.Until(giveUp) > pause; pause = min(2*pause, 10*time.Second) {
		if err := clock.Sleep(ctx, pause); err != nil {
			return err
		}
		err = once(ctx, client, try)
	}
	if err == nil {
		b.reached.Store(true)
	}
	return err
}

func once(ctx context.Context, client *s3.Client, try attempt) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(errInterrupted) })
	defer stalled.Stop()
	err := try(ctx, client, func() { stalled.Reset(stallTimeout) })
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func isTransient(err error) bool {
	if err == nil {
		return false
	}
	cutOff := errors.Is(err, errInterrupted) || errors.Is(err, io.ErrUnexpectedEOF) || statusOf(err) == http.StatusOK
	return cutOff || statusOf(err) == http.StatusTooManyRequests ||
		retry.IsErrorRetryables(retry.DefaultRetryables).IsErrorRetryable(err) == aws.TrueTernary
}

// statusOf returns the HTTP status behind an error, or 0.
func statusOf(err error) int {
	var response interface{ HTTPStatusCode() int }
	if !errors.As(err, &response) {
		return 0
	}
	return response.HTTPStatusCode()
}

// watched reports each read as progress.
type watched struct {
	io.Reader
	progress func()
}

func (w watched) Read(p []byte) (int, error) {
	w.progress()
	return w.Reader.Read(p)
}
