package rocketmq

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/wire"
)

// lineCounter counts the lines of a log that contain a text.
type lineCounter struct {
	text  string
	count atomic.Int32
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.count.Add(1)
	}
	return len(line), nil
}

func TestUndecodableLocksAreLoggedAndGrantNothingUntilTheyExpire(t *testing.T) {
	logged := &lineCounter{text: "failed to decode queue locks"}
	s := serveOn(t, fronttest.New(), Options{Log: slog.New(slog.NewTextHandler(logged, nil))})
	store := func(value string) {
		s.broker.Cluster().Put([]core.Change{{Key: lockPrefix + "cg", Value: []byte(value)}}, func(core.Revision, error) {})
		s.broker.Idle()
	}
	r := s.raw(t)
	lock := func() wire.Command {
		return r.ask(wire.LockQueues, nil, `{"consumerGroup":"cg","clientId":"a","mqSet":[{"topic":"t","brokerName":"broker-1","queueId":0}]}`)
	}
	const halfLifetime = lockMs / 2 * time.Millisecond

	store(`{"locks":[1]}`)
	wantCode(t, lock(), wire.SystemError)
	s.broker.Advance(halfLifetime)
	wantCode(t, lock(), wire.SystemError)
	if n := logged.count.Load(); n != 1 {
		t.Errorf("one revision was logged %d times", n)
	}

	store(`{"locks":[2]}`) // the owner has renewed its lock
	wantCode(t, lock(), wire.SystemError)
	s.broker.Advance(halfLifetime)
	wantCode(t, lock(), wire.SystemError)

	s.broker.Advance(halfLifetime)
	granted := lock()
	if wantCode(t, granted, wire.Success); !strings.Contains(string(granted.Body), "broker-1") {
		t.Errorf("after all locks have expired: got %s", granted.Body)
	}
}
