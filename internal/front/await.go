package front

import "context"

// Await turns an answer that comes by a callback into one that is waited for. A callback that comes after the end of
// ctx finds room, and nobody.
func Await[T any](ctx context.Context, ask func(done func(T, error))) (T, error) {
	type outcome struct {
		v   T
		err error
	}
	c := make(chan outcome, 1)
	ask(func(v T, err error) { c <- outcome{v, err} })
	select {
	case o := <-c:
		return o.v, o.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// AwaitDone is like Await, for a callback whose only result is an error.
func AwaitDone(ctx context.Context, ask func(done func(error))) error {
	_, err := Await(ctx, func(done func(struct{}, error)) {
		ask(func(err error) { done(struct{}{}, err) })
	})
	return err
}
