package transfer

import (
	"net"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

func TestLocalEndLogsInAsItsAuthor(t *testing.T) {
	s := NewSupervisor(Options{Core: fronttest.New(), Gate: acl.Guest{}})
	s.listener.conns = make(chan net.Conn, 1)
	token := auth.Principal{User: "guest", Token: &oauth.Token{Name: "guest"}}
	for name, c := range map[string]struct {
		author  Author
		allowed bool
		user    string
	}{
		"local administrator":            {AuthorOf(acl.Guest{}, auth.Principal{User: "guest"}, true), true, "guest"},
		"deleted user":                   {AuthorOf(acl.Guest{}, auth.Principal{User: "gone"}, true), false, ""},
		"missing author":                 {Author{}, false, ""},
		"token with a local user's name": {AuthorOf(acl.Guest{}, token, false), false, ""},
		"administrator's token":          {AuthorOf(acl.Guest{}, token, true), true, ""},
	} {
		conn, err := (&Run{w: s.newWorker(&Spec{Author: c.author}, 0)}).connectLocal(t.Context(), client.LocalURI("/"))
		if (err == nil) != c.allowed {
			t.Errorf("%s: error %v", name, err)
		}
		if err == nil {
			<-s.listener.conns
			if user := conn.RemoteAddr().(*amqp091.InProcessAddr).User; user != c.user {
				t.Errorf("%s: logged in as %q", name, user)
			}
		}
	}
}
