package login

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// connection is the socket of a Session. Its test goroutine holds the lock, except in finish.
type connection struct {
	socket.Wire
	Session
	mu      sync.Mutex
	due     chan struct{}
	counter Counter
	results []error
}

func connect(t *testing.T) (*connection, *authtest.Metadata) {
	gate, metadata := authtest.Open(t, auth.Options{})
	metadata.Store(authtest.User(auth.Account{Name: "ann"}), authtest.Must(auth.Permit("ann", "/", auth.Permission{Read: ".*"})))
	node := fronttest.New()
	t.Cleanup(node.Close)
	c := &connection{due: make(chan struct{}, 1)}
	c.Session = (&Service{Gate: gate, Cluster: node.Cluster(), Log: slog.New(slog.DiscardHandler)}).NewSession(c)
	c.SetCounter(&c.counter)
	c.Lock()
	return c, metadata
}

func (c *connection) Lock()             { c.mu.Lock() }
func (c *connection) Unlock()           { c.mu.Unlock() }
func (c *connection) Now() core.Now     { return core.Now{} }
func (c *connection) Info() socket.Info { return authtest.From("127.0.0.1") }
func (c *connection) TickAt(core.Time)  { c.due <- struct{}{} }
func (c *connection) done(err error)    { c.results = append(c.results, err) }

func (c *connection) login(user, password string) {
	c.Login("PLAIN", []byte("\x00"+user+"\x00"+password), c.done)
}

// finish runs the step in progress to its end.
func (c *connection) finish() {
	c.Unlock()
	<-c.due
	c.Lock()
	c.Tick()
}

func TestValidPasswordIsAcceptedAtOnce(t *testing.T) {
	c, _ := connect(t)
	c.login("ann", "secret")
	authtest.Equal(t, "results", c.results, []error{nil})
	authtest.Equal(t, "local user", c.LocalUser(), "ann")
	authtest.Equal(t, "successful logins", c.counter.Succeeded.Load(), 1)
}

func TestPasswordIsRefusedOnlyAfterSynchronization(t *testing.T) {
	c, metadata := connect(t)
	c.login("bob", "secret")
	authtest.Equal(t, "waiting", c.Waiting(), true)
	c.finish()
	authtest.Error(t, "unknown user", c.results[0], "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN. "+
		"For details see the broker logfile.")
	authtest.Equal(t, "failed logins", c.counter.Failed.Load(), 1)

	c.login("bob", "secret")
	metadata.Store(authtest.User(auth.Account{Name: "bob"}))
	c.finish()
	authtest.Equal(t, "user that was created meanwhile", c.results[1], nil)
}

func TestAbandonedStepHasNoResult(t *testing.T) {
	c, _ := connect(t)
	c.login("ann", "wrong")
	c.Abandon()
	c.finish()
	authtest.Equal(t, "results", c.results, nil)
	authtest.Equal(t, "waiting", c.Waiting(), false)
}

func TestRenewalChecksThePasswordOnRequestAndTheVirtualHostAlways(t *testing.T) {
	for _, row := range []struct {
		secret, vhost           string
		checkPassword, accepted bool
	}{
		{"wrong", "/", false, true},
		{"wrong", "/", true, false},
		{"secret", "/", true, true},
		{"secret", "other", false, false},
	} {
		c, _ := connect(t)
		c.LoginTrusted("PLAIN", "ann")
		c.Renew(row.secret, row.vhost, row.checkPassword, c.done)
		c.finish()
		authtest.Equal(t, fmt.Sprintf("%+v", row), c.results[0] == nil, row.accepted)
	}
}
