package monitor

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
)

// KeptFor is how old an answer may be that somebody else asked for.
const KeptFor = 5 * time.Second

// Kept is one answer for all who ask within KeptFor.
type Kept[T any] struct {
	Ask func(ctx context.Context) (T, error)
	For time.Duration // overrides KeptFor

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
	came := time.Now()
	select {
	case <-k.turn:
	case <-ctx.Done():
		return v, at, ctx.Err()
	}
	defer func() { k.turn <- struct{}{} }()
	if now := time.Now(); k.at.IsZero() || now.Sub(k.at) >= cmp.Or(k.For, KeptFor) && k.done.Before(came) {
		if v, err = k.Ask(ctx); err != nil {
			return v, now, err
		}
		k.v, k.at, k.done = v, now, time.Now()
	}
	return k.v, k.at, nil
}

func (k *Kept[T]) begin() { k.turn = make(chan struct{}, 1); k.turn <- struct{}{} }

// Part is what one node answered.
type Part[T any] struct {
	Node core.NodeID
	V    T
}

// Gather asks all other nodes that are heard, at the same time, for the JSON that stands at path, and
// gives the nodes of which there is no answer: those too that are not heard.
func Gather[T any](ctx context.Context, c front.Cluster, nodes *auth.Nodes, path string) (parts []Part[T], silent []core.NodeID) {
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, n := range c.Nodes() {
		if n.Self || n.Witness {
			continue
		}
		if !n.Reachable() {
			silent = append(silent, n.Node)
			continue
		}
		wait.Go(func() { // ends with the answer or its timeout; waited for below
			p := Part[T]{Node: n.Node}
			b, err := nodes.Poll(ctx, n, path)
			if err == nil {
				err = json.Unmarshal(b, &p.V)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, n.Node)
				return
			}
			parts = append(parts, p)
		})
	}
	wait.Wait()
	return parts, silent
}
