package auth

import (
	"context"
	"crypto/rand"
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// endedSessionPrefix is followed by a session's ID. Like the key that signs sessions, it stays in its cluster.
const endedSessionPrefix = "nodes/logout/"

// NewSessionID returns the ID by which [Gate.EndSession] can end a new session. It is empty while the cluster may have
// nodes that do not know such IDs.
func (g *Gate) NewSessionID() string {
	if g.cluster.Version() < core.SafeDefaultsVersion {
		return ""
	}
	return rand.Text()
}

// HasSession reports whether a request has a token, which may be that of a session.
func HasSession(r *http.Request) bool {
	token, _ := tokenOf(r)
	return token != ""
}

// hasEnded reports whether the user of a session has logged out of it.
func (g *Gate) hasEnded(id string) bool {
	_, ended := g.cluster.Get(endedSessionPrefix + id)
	return ended
}

// EndSession ends the session of a request on all nodes, if it has one. The user's other sessions continue.
func (g *Gate) EndSession(ctx context.Context, r *http.Request) error {
	id := g.sessionID(r)
	if id == "" || g.hasEnded(id) {
		return nil
	}
	return front.AwaitUpdate(ctx, g.cluster, func(tx *front.Tx) error {
		cutoff := g.clock().Cutoff(logoutRetention.Milliseconds())
		for _, d := range g.cluster.List(endedSessionPrefix) {
			if len(tx.Changes()) < expiredLogoutsMax && core.Stamp(readLogout(d, g.Now()).At*1000) < cutoff {
				tx.DeleteUnchanged(d.Key)
			}
		}
		tx.Put(endedSessionPrefix+id, encode(logout{V: documentVersion, At: g.Now().Unix()}))
		return nil
	})
}

// sessionID returns the ID of a request's session, or "" unless this cluster has issued it. It asks no backend, so a
// user can also log out while that is unavailable.
func (g *Gate) sessionID(r *http.Request) string {
	switch token, _ := tokenOf(r); {
	case strings.HasPrefix(token, tokenSessionPrefix):
		if s, _, err := g.SessionOf(r); err == nil {
			return s.ID
		}
	case strings.HasPrefix(token, backendSessionPrefix):
		var s backendSession
		if g.Unseal(r.Context(), backendSessionPurpose, strings.TrimPrefix(token, backendSessionPrefix), &s) == nil {
			return s.ID
		}
	default:
		if s, err := g.verifyLocalSession(r.Context(), token, g.Now()); err == nil {
			return s.id
		}
	}
	return ""
}
