package archive

import (
	"context"
	"iter"
	"sync"
)

// requestsAhead bounds the small requests in flight. An archive has a manifest and a pack for each node and minute.
const requestsAhead = 256

// weight is the part of the capacity that a call takes until its result has been used.
type weight[In any] func(In) float64

// share lets n calls run at once.
func share[In any](n int) weight[In] { return func(In) float64 { return 1 / float64(n) } }

// bySize lets calls run at once up to a total size.
func bySize[In any](total int64, size func(In) int64) weight[In] {
	return func(in In) float64 { return max(1.0/requestsAhead, float64(size(in))/float64(total)) }
}

// ahead yields the results of fetch in the order of the inputs, and runs calls in advance until their weights add up to 1.
func ahead[In, Out any](
	ctx context.Context, weigh weight[In], inputs iter.Seq[In], fetch func(context.Context, In) Out,
) iter.Seq[Out] {
	type call struct {
		result chan Out
		weight float64
	}
	return func(yield func(Out) bool) {
		var work sync.WaitGroup
		defer work.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var queue []call
		var load float64
		for in := range inputs {
			c := call{make(chan Out, 1), weigh(in)}
			work.Go(func() { c.result <- fetch(ctx, in) })
			queue, load = append(queue, c), load+c.weight
			for ; len(queue) > 0 && load >= 1; queue = queue[1:] {
				if !yield(<-queue[0].result) {
					return
				}
				load -= queue[0].weight
			}
		}
		for _, c := range queue {
			if !yield(<-c.result) {
				return
			}
		}
	}
}
