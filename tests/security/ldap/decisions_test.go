//go:build full

package ldap

import (
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

const (
	administrator = "guest:guest"
	localPassword = "local-secret" // of the local administrator ops
	everything    = "tag:administrator open:/ open:other declare:dev declare:prod get:shared"
)

// expectedDecisions are what Trine and RabbitMQ must both allow.
var expectedDecisions = []struct{ user, password, allowed string }{
	{"alice", password("alice"), "tag:management open:/ declare:dev"},
	{"ALICE", password("alice"), "tag:management open:/ declare:dev"},
	{punctuated, password(punctuated), "tag:management open:/ declare:dev"},
	{"bob", password("bob"), everything},
	{"dave", password("dave"), "tag:monitoring open:/ get:shared"},
	{"carol", password("carol"), ""},
	{"ops", password("ops"), "tag:monitoring open:/ get:shared"},
	{"OPS", password("ops"), "tag:monitoring open:/ get:shared"},
	{"ops", localPassword, everything},
	{"OPS", localPassword, ""},
	{"alice", "wrong", ""},
	{"bob", "", ""},
	{"bo*", password("bob"), ""},
	{"nobody", password("nobody"), ""},
}

func createLocalObjects(t *testing.T, host string) {
	all := map[string]string{"configure": ".*", "write": ".*", "read": ".*"}
	check(t, nodes.API(host, "PUT", administrator, "vhosts/other", struct{}{}, nil))
	check(t, nodes.API(host, "PUT", administrator, "users/ops", map[string]string{"password": localPassword, "tags": "administrator"}, nil))
	check(t, nodes.API(host, "PUT", administrator, "permissions/%2F/ops", all, nil))
	check(t, nodes.API(host, "PUT", administrator, "permissions/other/ops", all, nil))
	for _, queue := range []string{"shared", "dev", "prod"} {
		check(t, nodes.API(host, "PUT", administrator, "queues/%2F/"+queue, map[string]bool{"durable": true}, nil))
	}
}

// decisions returns what a user is allowed to do.
func decisions(host, user, password string) string {
	var allowed []string
	var who struct{ Tags []string }
	if nodes.API(host, "GET", user+":"+password, "whoami", nil, &who) == nil {
		slices.Sort(who.Tags)
		allowed = append(allowed, "tag:"+strings.Join(slices.Compact(who.Tags), ",")) // RabbitMQ repeats tags
	}
	other := make(chan error) // a refusal takes a while
	go func() {
		c, err := amqpDial(host, "other", user, password)
		if err == nil {
			err = c.Close()
		}
		other <- err
	}()
	c, err := amqpDial(host, "/", user, password)
	if err == nil {
		defer c.Close()
		allowed = append(allowed, "open:/")
	}
	if <-other == nil {
		allowed = append(allowed, "open:other")
	}
	for _, action := range []string{"declare:dev", "declare:prod", "get:shared"} {
		if err == nil && perform(c, action) == nil {
			allowed = append(allowed, action)
		}
	}
	return strings.Join(allowed, " ")
}

func perform(c *amqp.Connection, action string) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	if queue, ok := strings.CutPrefix(action, "declare:"); ok {
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	} else {
		_, _, err = ch.Get(strings.TrimPrefix(action, "get:"), true)
	}
	return err
}

func testDecisions(t *testing.T, host string) {
	concurrently(len(expectedDecisions), func(i int) {
		e := expectedDecisions[i]
		if got := decisions(host, e.user, e.password); got != e.allowed {
			t.Errorf("user %q with password %q is allowed %q, want %q", e.user, e.password, got, e.allowed)
		}
	})
}
