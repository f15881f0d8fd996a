package proxy

import (
	"fmt"
	"net/netip"

	"trine/internal/core"
)

// clientBytes is the estimated memory of a client and its session, without its ID.
const clientBytes = 4 << 10

// clientQuota limits the memory of registered clients. A client chooses its own ID and outlives its connections, so
// the limit on connections does not bound their number. Server.mu guards it.
type clientQuota struct {
	size, used int64
	byOwner    map[clientOwner]int64
}

// clientOwner is a user at an address. It may use half of the quota, so that it cannot lock out all others.
type clientOwner struct {
	user string
	from netip.Addr
}

// newClientQuota returns a quota of half the node's budget.
func newClientQuota(budget int64) clientQuota {
	return clientQuota{size: budget / 2, byOwner: map[clientOwner]int64{}}
}

func (who identity) charge() (clientOwner, int64) {
	return clientOwner{who.user, who.from}, int64(clientBytes + len(who.id))
}

// add counts a new client, or returns an error if it does not fit.
func (q *clientQuota) add(who identity) error {
	const remedy = "reuse clients and close unused ones, or raise --memory-max; idle clients expire after %d seconds"
	owner, n := who.charge()
	switch {
	case q.byOwner[owner]+n > q.size/2:
		return fmt.Errorf("too many gRPC client IDs for this user from %s: "+remedy, who.from, goneAfter/core.Second)
	case q.used+n > q.size:
		return fmt.Errorf("too many gRPC client IDs on this node: "+remedy, goneAfter/core.Second)
	}
	q.byOwner[owner] += n
	q.used += n
	return nil
}

// remove releases what add counted.
func (q *clientQuota) remove(who identity) {
	owner, n := who.charge()
	q.used -= n
	if q.byOwner[owner] -= n; q.byOwner[owner] == 0 {
		delete(q.byOwner, owner)
	}
}
