package memory

import "testing"

func TestOverdraftIsReturnedOnceItsReservationFits(t *testing.T) {
	a := NewAccount(budget)
	r := mustReserve(t, a, Responses, budget)
	r.Resize(limit + 1)
	mustRefuse(t, a, Responses, budget)
	r.Resize(mib)
	mustReserve(t, a, Responses, budget)
	r.Release()
	mustRefuse(t, a, Responses, budget)
	if got := a.Total(); got != budget {
		t.Errorf("%d bytes are in use, want %d", got, budget)
	}
}

func TestLargeOverdraftsDelayOnlyIncomingData(t *testing.T) {
	a := NewAccount(budget)
	mustReserve(t, a, Transactions, budget)
	upload := mustReserve(t, a, HTTP, budget)
	mustRefuse(t, a, Requests, budget+1)
	mustRefuse(t, a, Retries, budget)
	mustReserve(t, a, Responses, budget).Release()
	mustReserve(t, a, Admin, budget).Release()
	upload.Release()
	mustReserve(t, a, Requests, budget+1)
}
