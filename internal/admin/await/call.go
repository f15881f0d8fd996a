package await

import "context"

// Call is the result of a call that runs in the background, so that its caller can answer without it.
type Call[T any] struct {
	done chan struct{}
	v    T
	err  error
}

// Start runs fn in a goroutine, which ends when fn returns.
func Start[T any](ctx context.Context, fn func(context.Context) (T, error)) *Call[T] {
	p := &Call[T]{done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.v, p.err = fn(ctx)
	}()
	return p
}

// Result returns the result, or the error of ctx if that ends first. A result that has arrived is always returned.
func (p *Call[T]) Result(ctx context.Context) (v T, err error) {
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

// Detach starts a call that outlives its request, for Timeout at most.
func Detach[T any](fn func(context.Context) (T, error)) *Call[T] {
	return Start(context.Background(), func(ctx context.Context) (T, error) {
		ctx, cancel := context.WithTimeout(ctx, Timeout)
		defer cancel()
		return fn(ctx)
	})
}
