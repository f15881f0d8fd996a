package auth_test

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestSessionsAndTokensExpireByClusterTime(t *testing.T) {
	now := core.Now{Wall: core.Stamp(time.Now().Add(-24 * time.Hour).UnixMilli())}
	f := newFixture(t, "", auth.Options{LoopbackUsers: []string{}, Clock: func() core.Now { return now }})
	for start, want := range map[time.Duration]string{0: "", -auth.SessionMax: sessionEnded, time.Hour: sessionEnded} {
		session := authtest.Must(f.NewSession(t.Context(), "guest", f.Now().Add(start)))
		authtest.Error(t, "session that starts in "+start.String(), authtest.ErrorOf(f.resume(session)), want)
	}
	p := tokenPrincipal("app", -time.Hour, "read:*/*")
	authtest.Equal(t, "access while only the system clock is past the expiry", f.MayEnter(p, "/"), true)
	now.Clock = &core.Clock{Doubt: core.ClockDowntime}
	authtest.Equal(t, "access after a downtime", f.MayEnter(p, "/"), true)
	now.Clock = &core.Clock{Doubt: core.ClockJumped}
	authtest.Equal(t, "access while the cluster time is in doubt", f.MayEnter(p, "/"), false)
}

func TestRefusedRequestIsSignedAgainWithTheClockOfItsReceiver(t *testing.T) {
	withOtherNode(t, rawResponse(401, ""), func(t *testing.T, n *otherNode) {
		n.meta.ClockAhead = time.Hour
		to := secondNode
		to.ClockOffset = -3_600_000
		_ = authtest.Must(n.Post(t.Context(), to, "/", []byte("body"))).Body.Close()
		first, second := <-n.requests, <-n.requests
		authtest.Equal(t, "signature with the cluster time", n.Signed(first), true)
		authtest.Equal(t, "signature with the system clock", n.Signed(second), false)
		n.meta.ClockAhead = 0
		body, _ := n.SignedBody(second)
		authtest.Equal(t, "body for a node that uses its system clock", string(body), "body")
	})
}
