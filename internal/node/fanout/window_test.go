package fanout

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
)

const (
	mebibyte = 1 << 20
	never    = time.Hour
)

var body = make([]byte, 16*mebibyte)

// cluster answers each append after the delay of its stream, or with a timeout. Streams 100 to 199 are led by node 1, and
// so on.
type cluster struct {
	*Window
	t       *testing.T
	delay   func(core.StreamID) time.Duration
	results sync.WaitGroup

	lock        sync.Mutex
	movedTo     core.NodeID // leads all streams, unless it is 0
	bytes, peak int
	tokens      uint64
	lastToken   map[core.StreamID]uint64
}

// request has the results of one call of Append.
type request struct {
	cluster        *cluster
	began          time.Time
	stored, failed int
	storedAfter    time.Duration
	failedAfter    time.Duration
}

func (r *request) Appended(_ uint64, _ core.Appended, err error) {
	defer r.cluster.results.Done()
	r.cluster.lock.Lock()
	defer r.cluster.lock.Unlock()
	if err == nil {
		r.stored, r.storedAfter = r.stored+1, time.Since(r.began)
	} else {
		r.failed, r.failedAfter = r.failed+1, time.Since(r.began)
	}
}

func run(t *testing.T, delay func(core.StreamID) time.Duration, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c, began := &cluster{t: t, delay: delay, lastToken: map[core.StreamID]uint64{}}, time.Now()
		c.Window = New(Config{Bytes: mebibyte, Submit: c.submit, Copied: func(int, int) {}, Stream: c.stream, OnLoop: func(f func()) { f() },
			Now: func() core.Time { return core.Time(time.Since(began)) }, Stopped: func() bool { return false }})
		test(t, c)
		time.Sleep(time.Second)
		synctest.Wait()
		if c.Bytes() != 0 || c.activeBytes != 0 || c.pending.Load() != 0 || len(c.destinations) != 0 || c.ticking || c.Advancing() {
			t.Errorf("the window is not idle at the end: %+v", c.Window)
		}
	})
}

func (c *cluster) stream(id core.StreamID) *core.Stream {
	c.lock.Lock()
	defer c.lock.Unlock()
	return &core.Stream{Leader: cmp.Or(c.movedTo, core.NodeID(id/100))}
}

func (c *cluster) submit(appends []core.Append) {
	time.Sleep(time.Duration(len(appends)) * time.Microsecond) // lets other requests arrive during the copy
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, a := range appends {
		if a.Token <= c.lastToken[a.Stream] {
			c.t.Errorf("stream %d got append %d after %d", a.Stream, a.Token, c.lastToken[a.Stream])
		}
		c.lastToken[a.Stream] = a.Token
		c.bytes += len(a.Records[0].Value)
		c.peak = max(c.peak, c.bytes)
		delay, timeout := c.delay(a.Stream), time.Duration(cmp.Or(a.WaitMax, defaultTimeout))
		time.AfterFunc(min(delay, timeout), func() {
			c.lock.Lock()
			c.bytes -= len(a.Records[0].Value)
			c.lock.Unlock()
			var err error
			if delay > timeout {
				err = &core.Error{Kind: core.Unknown}
			}
			a.To.Appended(a.Token, core.Appended{}, err)
		})
	}
}

func (c *cluster) publish(size, first, streams int) *request {
	r := &request{cluster: c, began: time.Now()}
	c.tokens++
	var appends []core.Append
	for i := range streams {
		appends = append(appends, core.Append{Stream: core.StreamID(first + i), Records: []core.Record{{Value: body[:size]}}, To: r, Token: c.tokens})
	}
	c.results.Add(streams)
	c.Append(appends)
	return r
}

func always(d time.Duration) func(core.StreamID) time.Duration {
	return func(core.StreamID) time.Duration { return d }
}

func TestCopiesStayWithinTheWindowForEverySize(t *testing.T) {
	for _, size := range []int{4 << 10, 100 << 10, 4 * mebibyte} {
		run(t, always(10*time.Millisecond), func(t *testing.T, c *cluster) {
			for range 50 {
				c.publish(size, 100, 100)
			}
			c.results.Wait()
			if c.peak > 5*mebibyte {
				t.Errorf("copies of %d bytes: %d bytes were in flight", size, c.peak)
			}
		})
	}
}

func TestLongFanoutDoesNotTimeOut(t *testing.T) {
	run(t, always(2*time.Second), func(t *testing.T, c *cluster) {
		c.publish(4*mebibyte, 100, 100)
		r := c.publish(4*mebibyte, 100, 100)
		c.results.Wait()
		if r.failed != 0 || r.storedAfter < time.Minute || c.peak > 8*mebibyte {
			t.Errorf("got %+v with up to %d bytes in flight", r, c.peak)
		}
	})
}

func TestUnavailableStreamsCostOnlyTheirOwnCopies(t *testing.T) {
	for _, down := range []int{1, 100} { // one stream of a node, or all
		delay := func(id core.StreamID) time.Duration {
			if int(id) < 100+down {
				return never
			}
			return time.Millisecond
		}
		run(t, delay, func(t *testing.T, c *cluster) {
			c.publish(4*mebibyte, 100, 200)
			r := c.publish(4*mebibyte, 100, 200)
			c.results.Wait()
			if r.failed != down || r.storedAfter > time.Second || r.failedAfter > 32*time.Second || c.peak > 12*mebibyte {
				t.Errorf("%d streams down: got %+v with up to %d bytes in flight", down, r, c.peak)
			}
		})
	}
}

func TestLargestCopiesAreLimitedIfAllDestinationsAreSlow(t *testing.T) {
	run(t, always(2*time.Second), func(t *testing.T, c *cluster) {
		r := c.publish(len(body), 100, 300)
		c.results.Wait()
		if r.failed != 0 || c.peak > 3*len(body) {
			t.Errorf("got %+v with up to %d bytes in flight", r, c.peak)
		}
	})
}

func TestLargestCopiesPassAnUnavailableDestination(t *testing.T) {
	delay := func(id core.StreamID) time.Duration {
		if id < 200 {
			return never
		}
		return 10 * time.Millisecond
	}
	run(t, delay, func(t *testing.T, c *cluster) {
		r := c.publish(len(body), 100, 300)
		c.results.Wait()
		if r.stored != 200 || r.storedAfter > 3*time.Second || r.failedAfter > 32*time.Second {
			t.Errorf("got %+v", r)
		}
	})
}

func TestSlowDestinationDoesNotSetThePaceOfOthers(t *testing.T) {
	delay := func(id core.StreamID) time.Duration {
		if id < 200 {
			return 200 * time.Millisecond
		}
		return time.Millisecond
	}
	run(t, delay, func(t *testing.T, c *cluster) {
		c.publish(4*mebibyte, 100, 100)
		r := c.publish(4*mebibyte, 200, 100)
		c.results.Wait()
		if r.failed != 0 || r.storedAfter > time.Second {
			t.Errorf("got %+v", r)
		}
	})
}

func TestSmallRequestsDoNotWaitForALargeFanout(t *testing.T) {
	run(t, always(100*time.Millisecond), func(t *testing.T, c *cluster) {
		c.publish(4*mebibyte, 100, 90)
		otherStreams, sameStream := c.publish(1000, 190, 10), c.publish(10, 189, 1)
		c.results.Wait()
		if otherStreams.storedAfter > 101*time.Millisecond || sameStream.storedAfter > 500*time.Millisecond {
			t.Errorf("other streams took %v, and a stream of the fanout %v", otherStreams.storedAfter, sameStream.storedAfter)
		}
	})
}

func TestRandomRequestsKeepTheirOrderAndGetOneResult(t *testing.T) {
	delays := []time.Duration{0, time.Microsecond, time.Millisecond, 5 * time.Millisecond, 300 * time.Millisecond, never}
	for seed := range uint64(20) {
		random, network := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
		delay := func(core.StreamID) time.Duration { return delays[network.IntN(2+int(seed%5))] }
		run(t, delay, func(_ *testing.T, c *cluster) {
			for range 200 {
				c.publish(1<<random.IntN(23), 195+random.IntN(5), 1+random.IntN(8))
				time.Sleep(delays[random.IntN(4)])
				c.lock.Lock()
				c.movedTo = core.NodeID(random.IntN(3))
				c.lock.Unlock()
			}
			c.results.Wait()
		})
	}
}
