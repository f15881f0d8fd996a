package front

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
)

// slowCluster answers each Sync after a delay, the first ones with an error. It has no majority from aloneAt on.
type slowCluster struct {
	Cluster
	delay    time.Duration
	failures int
	aloneAt  time.Time
}

func (c *slowCluster) Nodes() []core.NodeInfo {
	return []core.NodeInfo{{Self: true, Doubted: !time.Now().Before(c.aloneAt), Since: core.Stamp(c.aloneAt.UnixMilli())}}
}

func (c *slowCluster) Now() core.Now { return core.Now{Wall: core.Stamp(time.Now().UnixMilli())} }

func (c *slowCluster) Sync(done func(error)) {
	var err error
	if c.failures--; c.failures >= 0 {
		err = core.Fail("read cluster metadata", core.NoLeader, "no metadata leader is elected")
	}
	time.AfterFunc(c.delay, func() { done(err) })
}

func TestMetadataSyncWaitsOnlyWhileItCanSucceed(t *testing.T) {
	const never = time.Hour
	for name, test := range map[string]struct {
		sync              func(context.Context, Cluster) error
		delay, aloneAfter time.Duration
		failures          int
		want              error
		wantAfter         time.Duration
	}{
		"busy cluster":          {Agreed, 5 * time.Second, never, 0, nil, 5 * time.Second},
		"election":              {Agreed, time.Second, never, 2, nil, 3 * time.Second},
		"no answer":             {Agreed, never, never, 0, errSyncTimeout, 10 * time.Second},
		"majority lost earlier": {Agreed, 0, -time.Minute, 0, errAlone, 0},
		"majority lost later":   {Agreed, never, time.Second, 0, errAlone, 3 * time.Second},
		"refresh":               {Refresh, 0, never, 0, nil, 0},
		"refresh, busy cluster": {Refresh, 5 * time.Second, never, 0, errSyncTimeout, time.Second},
		"refresh, no majority":  {Refresh, 0, 0, 0, errAlone, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				err := test.sync(t.Context(), &slowCluster{delay: test.delay, failures: test.failures, aloneAt: start.Add(test.aloneAfter)})
				if after := time.Since(start).Truncate(100 * time.Millisecond); err != test.want || after != test.wantAfter {
					t.Errorf("got %v after %v, want %v after %v", err, after, test.want, test.wantAfter)
				}
			})
		})
	}
}
