package auth

import (
	"context"
	"encoding/json"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
)

const (
	// logoutRetention is how long a logout is stored. By then, all sessions that it has ended have expired.
	logoutRetention = SessionMax + time.Hour
	// expiredLogoutsMax limits the logouts that one change of the metadata removes.
	expiredLogoutsMax = 256
)

// logout ends a user's console sessions, and makes every node forget what the backends have said about the user.
type logout struct {
	V  int   `json:"v"`
	At int64 `json:"at"` // sessions that began in this Unix second or earlier have ended
}

func readLogout(d core.Document, now time.Time) logout {
	var l logout
	if json.Unmarshal(d.Value, &l) != nil {
		l.At = now.Unix()
	}
	return l
}

// EndBackendSessions ends the console sessions that depend on an external backend, for the users that a name selects.
// Every node also forgets their cached logins and decisions, so the backend decides whether they may come back.
func (g *Gate) EndBackendSessions(ctx context.Context, name string) error {
	var names []string
	for _, key := range selectedBy(name) {
		if g.UsesBackend(key.backend) && len(name) <= blockedNameBytesMax {
			names = append(names, key.backend+":"+key.name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return g.storeLogouts(ctx, names...)
}

func (g *Gate) storeLogouts(ctx context.Context, names ...string) error {
	return front.AwaitUpdate(ctx, g.cluster, func(tx *front.Tx) error {
		g.logOut(tx, names...)
		return nil
	})
}

// logOut stores a logout for each name. It also removes the logouts that have expired.
func (g *Gate) logOut(tx *front.Tx, names ...string) {
	s, cutoff := g.Snapshot(), g.clock().Cutoff(logoutRetention.Milliseconds())
	for name, l := range s.logouts {
		if core.Stamp(l.At*1000) < cutoff && len(tx.Changes()) < expiredLogoutsMax {
			tx.DeleteUnchanged(logoutPrefix + name)
		}
	}
	for _, name := range names {
		at := g.Now().Unix()
		for _, key := range selectedBy(name) {
			at = max(at, s.loggedOut[key]+1) // the latest result of SessionStart
		}
		tx.Put(logoutPrefix+name, encode(logout{V: documentVersion, At: at}))
	}
}

// SessionStart returns the time at which a new session of p counts as started. That is now, unless a logout in the same
// second or from a node with a faster clock would end the session at once.
func (g *Gate) SessionStart(p Principal, now time.Time) time.Time {
	if at := g.Snapshot().lastLogout(p.User, p.AuditBackend(), p.CheckedBy); at >= now.Unix() {
		return time.Unix(at+1, 0)
	}
	return now
}

// lastLogout returns the time of the latest logout of a user whose rights come from backend, and whose password
// checkedBy has checked. checkedBy is empty if that is no external backend.
func (s *Snapshot) lastLogout(user, backend, checkedBy string) int64 {
	at := s.loggedOut[keyOf(backend, user)]
	if checkedBy != "" {
		at = max(at, s.loggedOut[keyOf(checkedBy, user)])
	}
	return at
}

// checkSession returns ErrSessionEnded, with a reason for operators, if a block or a logout has ended a session. A
// session that starts in the future has also ended, because it would otherwise outlast its lifetime.
func (s *Snapshot) checkSession(user, backend, checkedBy string, start time.Time) error {
	loggedOut := s.lastLogout(user, backend, checkedBy)
	switch {
	case s.Blocked(backend, user):
		return events.WithPrivateReason(ErrSessionEnded, user, string(IsBlocked))
	case start.Unix() > loggedOut+1 && start.Add(-skewMax).UnixMilli() > int64(s.clock().Wall):
		return events.WithPrivateReason(ErrSessionEnded, user, "session was started by a clock that was ahead")
	case start.Unix() <= loggedOut:
		return events.WithPrivateReason(ErrSessionEnded, user, "session was ended by an administrator or by a change of the account")
	}
	return nil
}
