package memory

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	mib    = 1 << 20
	budget = 32 * mib
	limit  = budget / 2 // of Responses and Transactions
)

func mustReserve(t *testing.T, a *Account, use Use, n int) *Reservation {
	t.Helper()
	r, ok := a.TryReserve(use, n)
	if !ok {
		t.Fatalf("%d bytes for %v were refused with %d in use", n, use, a.Used(use))
	}
	return &r
}

func mustRefuse(t *testing.T, a *Account, use Use, n int) {
	t.Helper()
	_, ok := a.TryReserve(use, n)
	if ok {
		t.Fatalf("%d bytes for %v were granted, and %d are now in use", n, use, a.Used(use))
	}
}

func TestOneReservationMayExceedTheLimit(t *testing.T) {
	a := NewAccount(budget)
	first := mustReserve(t, a, Responses, 10*budget)
	mustRefuse(t, a, Responses, limit+1)
	first.Release()
	mustReserve(t, a, Responses, limit+1)
	first.Release()
	mustRefuse(t, a, Responses, limit+1)
}

func TestSmallReservationsPassLargeOnesWithinTheHeadroom(t *testing.T) {
	a := NewAccount(budget)
	mustReserve(t, a, Responses, limit)
	mustReserve(t, a, Responses, limit)
	defer a.Wait(Responses, mib, mib, func(Reservation) {}).Cancel()
	for range limit / 4 / Small {
		mustReserve(t, a, Responses, Small)
	}
	mustRefuse(t, a, Responses, 1)
}

func TestOtherUsesReduceALimitToAQuarter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAccount(budget)
		var replication atomic.Int64
		replication.Store(10 * budget)
		a.ObserveReplication(replication.Load)
		mustReserve(t, a, Responses, limit/4)
		mustReserve(t, a, Responses, mib)
		mustRefuse(t, a, Responses, mib)
		time.AfterFunc(time.Second, func() { replication.Store(0) })
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := a.Reserve(ctx, Responses, mib, mib)
		if err != nil {
			t.Errorf("a waiter did not notice the restored limit: %v", err)
		}
	})
}

func TestPartsLeaveMemoryForOthers(t *testing.T) {
	a := NewAccount(budget)
	for _, want := range []int{8 * mib, 4 * mib, 3 * mib, 3 * mib, 0} {
		r, _ := a.ReserveUpTo(Responses, 3*mib, budget)
		if got := r.Bytes(); got != want {
			t.Errorf("got %d bytes, want %d", got, want)
		}
	}
}

func TestWaitersAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAccount(budget)
		mustReserve(t, a, Responses, limit-mib)
		blocker := mustReserve(t, a, Responses, limit)
		sizes := []int{3 * mib, budget, 2 * mib, limit}
		var served []int
		for _, n := range sizes {
			a.Wait(Responses, n, n, func(r Reservation) {
				served = append(served, r.Bytes())
				r.Release()
			})
		}
		mustRefuse(t, a, Responses, mib) // it would fit, but must not overtake
		blocker.Release()
		synctest.Wait()
		if !slices.Equal(served, sizes) {
			t.Errorf("served %v, want %v", served, sizes)
		}
	})
}

func TestWaiterForTheOverdraftDoesNotDelayWhatFits(t *testing.T) {
	a := NewAccount(budget)
	mustReserve(t, a, Responses, budget)
	defer a.Wait(Responses, budget, budget, func(Reservation) {}).Cancel()
	mustReserve(t, a, Responses, mib)
}

func TestOneOfTheGrowingReservationsCompletes(t *testing.T) {
	a := NewAccount(budget)
	var all []*Reservation
	for range 8 {
		all = append(all, mustReserve(t, a, Transactions, 0))
	}
	for range 64 {
		for _, r := range all {
			r.TryGrow(mib)
		}
	}
	complete := slices.ContainsFunc(all, func(r *Reservation) bool { return r.Bytes() == 64*mib })
	if !complete || a.Total() > limit+64*mib {
		t.Errorf("one is complete: %v, with %d bytes in use", complete, a.Total())
	}
}

func TestConcurrentUseStaysWithinTheBoundAndLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAccount(budget)
		var held atomic.Int64
		var workers sync.WaitGroup
		for seed := range uint64(32) {
			workers.Go(func() {
				random := rand.New(rand.NewPCG(seed, 0))
				for range 200 {
					n := budget >> random.IntN(14)
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(random.IntN(8))*time.Millisecond)
					r, err := a.Reserve(ctx, Responses, n, 2*n)
					cancel()
					if errors.Is(err, context.DeadlineExceeded) {
						continue
					}
					total := held.Add(int64(r.Bytes()))
					if r.Bytes() < n || total > limit+limit/4+budget {
						t.Errorf("got %d of %d bytes, and %d are held", r.Bytes(), n, total)
					}
					time.Sleep(time.Millisecond)
					held.Add(-int64(r.Bytes()))
					r.Resize(random.IntN(4 * n))
					r.Release()
				}
			})
		}
		workers.Wait()
		if a.Total() != 0 || a.Available(Responses) != limit {
			t.Errorf("%d bytes are in use and %d available, want 0 and %d", a.Total(), a.Available(Responses), limit)
		}
		mustReserve(t, a, Responses, budget)
	})
}

func TestReservationDoesNotAllocate(t *testing.T) {
	a := NewAccount(budget)
	allocations := testing.AllocsPerRun(100, func() {
		r, _ := a.TryReserve(Responses, 100)
		r.Release()
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want 0", allocations)
	}
}

func TestTransactionsInTheSurplusLimitNothingElse(t *testing.T) {
	a := NewAccount(budget)
	a.SetSurplus(8 * limit)
	for range 10 { // the surplus, the limit and the overdraft
		mustReserve(t, a, Transactions, limit)
	}
	mustRefuse(t, a, Transactions, mib)
	if got := a.Available(Responses); got != limit {
		t.Errorf("%d bytes are available for responses, want %d", got, limit)
	}
}
