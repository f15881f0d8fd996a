package monitor

import (
	"cmp"
	"context"
	"sync"
	"time"

	"trine/internal/util/uptime"
)

// KeptFor is how old an answer may be that somebody else asked for.
const KeptFor = 5 * time.Second

// Kept is one answer for all who ask within KeptFor.
type Kept[T any] struct {
	Ask func(ctx context.Context) (T, error)
	For time.Duration // overrides KeptFor; Ask may change it

	turn chan struct{} // has a token while nobody asks
	once sync.Once
	at   time.Time
	done time.Time // when v arrived
	v    T
}

// Get gives the answer and when it was asked for. Who comes while another asks waits for the same
// answer. An error is not kept.
func (k *Kept[T]) Get(ctx context.Context) (v T, at time.Time, err error) {
	k.once.Do(k.begin)
	came := uptime.Now()
	select {
	case <-k.turn:
	case <-ctx.Done():
		return v, at, ctx.Err()
	}
	defer func() { k.turn <- struct{}{} }()
	if now := uptime.Now(); k.at.IsZero() || now.Sub(k.at) >= cmp.Or(k.For, KeptFor) && k.done.Before(came) {
		if v, err = k.Ask(ctx); err != nil {
			return v, now, err
		}
		k.v, k.at, k.done = v, now, uptime.Now()
	}
	return k.v, k.at, nil
}

func (k *Kept[T]) begin() { k.turn = make(chan struct{}, 1); k.turn <- struct{}{} }
