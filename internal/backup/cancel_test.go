package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth/authtest"
)

// cancelSoon returns a context that ends between two retries. expectStopped checks the result of its operation, and that
// no call of the kind verb has followed.
func (c *testCluster) cancelSoon(verb string) (ctx context.Context, expectStopped func(error)) {
	ctx, cancel := context.WithCancel(c.t.Context())
	canceled, began := make(chan int, 1), time.Now()
	time.AfterFunc(1100*time.Millisecond, func() {
		canceled <- len(c.called(verb))
		cancel()
	})
	return ctx, func(err error) {
		c.t.Helper()
		expect(c.t, "duration", time.Since(began), "1.1s")
		expect(c.t, "calls", len(c.called(verb)), <-canceled)
		if !errors.Is(err, context.Canceled) && !(verb == "adopt" && err == errRefused) && core.KindOf(err) != core.Locked {
			c.t.Errorf("got the error %v", err)
		}
	}
}

func TestCanceledBackupStopsRetrying(t *testing.T) {
	type row struct {
		verb string
		err  error
	}
	inVirtualTime(t, map[string]row{"read": {"read", errRefused}, "bucket": {"read", errBucket}, "queue state": {"survey", errRefused},
		"keep": {"keep", errRefused}, "stored offsets": {"track", errRefused}, "transaction": {"read", nil}}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.queue(mail, "r")
		if x := newTransactions(c, 1); row.err == nil {
			x.write(1)
		}
		c.fail(row.verb, -1, row.err)
		ctx, expectStopped := c.cancelSoon(map[bool]string{true: row.verb, false: "sync"}[row.err != nil])
		expectStopped(c.s.Write(ctx, Choice{}, io.Discard))
	})
}

func TestCanceledRestoreStopsRetrying(t *testing.T) {
	inVirtualTime(t, map[string]string{"messages": "append", "queue state": "adopt", "lock": "sync"}, func(t *testing.T, verb string) {
		f, c := populatedBackup(t), newCluster(t)
		if c.put(foreignLock); verb != "sync" {
			c.fail(verb, -1, errRefused)
		}
		ctx, expectStopped := c.cancelSoon(verb)
		_, err := c.s.Restore(ctx, Wish{}, bytes.NewReader(f.data))
		expectStopped(err)
	})
}

func TestClosedServerStopsApplyingOffsets(t *testing.T) {
	inVirtualTime(t, map[string]string{"Kafka": "offsets", "RocketMQ": "append"}, func(t *testing.T, verb string) {
		c := newCluster(t)
		c.topic(rocketOffsets)
		if verb == "append" {
			c.put((&pending{Records: []offsetRecord{{Key: []byte("k")}}}).change(rocketMQ, ""))
		}
		for group := range 2 * appliersMax {
			c.put(pendingKafka(string(rune('a' + group))))
		}
		c.before = func(what call) error {
			if what.verb != verb {
				return nil
			}
			c.s.stop(context.Canceled)
			return errSilent
		}
		c.resume()
		expect(t, "RocketMQ's offsets are pending", front.OffsetsPending(c.Cluster(), "rocketmq", ""), verb == "append")
		if calls := len(c.called(verb)); calls > appliersMax {
			t.Errorf("got %d calls", calls)
		}
	})
}

// watchedContext counts the contexts that are derived from it and have not been released.
type watchedContext struct {
	context.Context
	done    chan struct{}
	derived atomic.Int32
}

func (w *watchedContext) Done() <-chan struct{} { return w.done }

func (w *watchedContext) AfterFunc(func()) (stop func() bool) {
	w.derived.Add(1)
	return func() bool { return w.derived.Add(-1) >= 0 }
}

func TestRequestsReleaseTheirContexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t), &watchedContext{Context: context.Background(), done: make(chan struct{})}
		c.topic(jobs, "a")
		c.stop(2, 3)
		synctest.Wait()
		c.s.open = ctx
		c.fail("commit", -1, errLost)
		f := c.backup(Choice{})
		c.addUsers()
		for _, request := range []string{"GET ", "POST ?force=1", "GET /download?id=a"} {
			method, path, _ := strings.Cut(request, " ")
			w := c.serve("root", httptest.NewRequestWithContext(ctx, method, Path+path, bytes.NewReader(f.data)))
			expect(t, "status", w.Code, http.StatusOK)
		}
		authtest.Must(0, c.s.Write(ctx, Choice{}, io.Discard))
		authtest.Must(c.s.Restore(ctx, Wish{Force: true}, bytes.NewReader(f.data)))
		expect(t, "contexts", ctx.derived.Load(), 0)
	})
}
