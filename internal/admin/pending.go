package admin

import "context"

// pending is the result of a call that runs in the background, so that its caller can answer without it.
type pending[T any] struct {
	done chan struct{}
	v    T
	err  error
}

// start runs fn in a goroutine, which ends when fn returns.
func start[T any](ctx context.Context, fn func(context.Context) (T, error)) *pending[T] {
	p := &pending[T]{done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.v, p.err = fn(ctx)
	}()
	return p
}

// await returns the result, or the error of ctx if that ends first. A result that has arrived is always returned.
func (p *pending[T]) await(ctx context.Context) (v T, err error) {
	select {
	case <-p.done:
	case <-ctx.Done():
	}
	select {
	case <-p.done:
		return p.v, p.err
	default:
		return v, ctx.Err()
	}
}

// detached starts a call that outlives its request, for answerMax at most.
func detached[T any](fn func(context.Context) (T, error)) *pending[T] {
	return start(context.Background(), func(ctx context.Context) (T, error) {
		ctx, cancel := context.WithTimeout(ctx, answerMax)
		defer cancel()
		return fn(ctx)
	})
}
