package proxy

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/metadata"

	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/proxy/v2"
)

func TestClientIDsOfOneUserAreLimited(t *testing.T) {
	const budget, idBytes = 1 << 20, 4
	const limit = budget / 4 / (clientBytes + idBytes)
	c := serve(t, Options{Budget: socket.NewBudget(budget)}).dial("unused")
	as := func(n int) *calls {
		other := *c
		other.ctx = metadata.AppendToOutgoingContext(t.Context(), keyClient, fmt.Sprintf("%0*d", idBytes, n))
		return &other
	}
	query := func(what string, n int, want v2.Code) {
		t.Helper()
		a, err := c.QueryRoute(as(n).ctx, &v2.QueryRouteRequest{Topic: &v2.Resource{Name: "missing"}})
		c.is(what, a.GetStatus(), err, want)
	}
	for n := range limit {
		query("ID within the limit", n, v2.Code_TOPIC_NOT_FOUND)
	}
	query("ID above the limit", limit, v2.Code_TOO_MANY_REQUESTS)
	query("registered ID", 0, v2.Code_TOPIC_NOT_FOUND)
	a, err := c.NotifyClientTermination(as(0).ctx, &v2.NotifyClientTerminationRequest{})
	c.is("termination", a.GetStatus(), err, v2.Code_OK)
	query("new ID after a termination", limit, v2.Code_TOPIC_NOT_FOUND)
}

func TestClientQuotaLeavesRoomForOtherUsersUpToItsSize(t *testing.T) {
	q := newClientQuota(4 * clientBytes)
	for i, step := range []struct {
		user string
		fits bool
	}{{"a", true}, {"a", false}, {"b", true}, {"c", false}} {
		if err := q.add(identity{user: step.user}); (err == nil) != step.fits {
			t.Errorf("step %d, user %s: %v", i, step.user, err)
		}
	}
	q.remove(identity{user: "a"})
	q.remove(identity{user: "b"})
	if q.used != 0 || len(q.byOwner) != 0 {
		t.Errorf("after all clients were removed: %+v", q)
	}
}
