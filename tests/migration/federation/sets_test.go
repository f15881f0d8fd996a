//go:build full

package federation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestUpstreamSetDoesNotExtendPermissions(t *testing.T) {
	t.Parallel()
	private, down := newSite(t, small.Hosts), newSite(t, small.Hosts)
	down.subscribe("#")
	down.setPolicy("exchanges", object{"federation-upstream-set": "some"})
	admin, limited := "guest:guest", down.addUser("policymaker", ".*")
	setAs := func(login, component, name string, value any) {
		check(down.t, down.apiAs(login, "PUT", "parameters/"+component+"/"+down.vhost+"/"+name, object{"value": value}, nil))
	}
	uri := "amqp:///" + private.vhost

	setAs(admin, "federation-upstream-set", "some", []object{{"upstream": "up"}})
	setAs(limited, "federation-upstream", "up", object{"uri": uri})
	down.awaitError("NOT_ALLOWED")

	setAs(admin, "federation-upstream", "up", object{"uri": uri})
	down.awaitLinks(1, "running")
	setAs(limited, "federation-upstream-set", "some", []object{{"upstream": "up", "uri": uri}})
	down.awaitError("NOT_ALLOWED")
	setAs(limited, "federation-upstream-set", "some", []object{{"upstream": "up", "exchange": "amq.topic"}})
	down.awaitError("read access to exchange 'amq.topic'")
}

func TestReplacedLinkKeepsQueueForItsSuccessor(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	_, inbox := down.subscribe("#")
	remote := up.channel()
	importSet := func(value any) {
		check(down.t, down.api("POST", "definitions", object{"parameters": []object{{"vhost": down.vhost, "name": "some",
			"component": "federation-upstream-set", "value": value}}}, nil))
	}
	setMembers := func(member object) { importSet([]object{member}) }
	publishAfterCleanup := func(text string) {
		time.Sleep(3 * time.Second) // longer than a removed link waits before it deletes its queue
		up.publish(remote, "fed", "k", body(text))
	}
	down.setUpstream("old", up, nil)
	down.setPolicy("exchanges", object{"federation-upstream-set": "some"})
	setMembers(object{"upstream": "old", "expires": 600000})
	down.awaitLinks(1, "running")

	setMembers(object{"upstream": "old", "expires": "soon"})
	down.awaitLinks(1, "shutdown")
	publishAfterCleanup("invalid set")
	setMembers(object{"upstream": "old", "expires": 600000})
	down.expect(inbox, "invalid set")

	importSet(object{"upstream": "old"})
	down.awaitLinks(0, "running")
	publishAfterCleanup("set is not an array")
	setMembers(object{"upstream": "old", "expires": 600000})
	down.expect(inbox, "set is not an array")

	down.setUpstream("new", up, object{"uri": "amqp://guest:wrong@" + up.hosts[0] + "/" + up.vhost})
	setMembers(object{"upstream": "new", "expires": 600000})
	down.awaitError("ACCESS_REFUSED")
	publishAfterCleanup("renamed upstream")
	down.setUpstream("new", up, nil)
	down.expect(inbox, "renamed upstream")
}

func TestTwoUpstreamsOnOneBrokerKeepEachOthersBindings(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	local, inbox := down.subscribe("a")
	remote := up.channel()
	awaitInternalExchanges := func(want int) {
		eventually(up.t, func() error {
			names := slices.DeleteFunc(up.names("exchanges"), func(n string) bool { return !strings.HasPrefix(n, "federation: ") })
			if len(names) != want {
				return fmt.Errorf("internal exchanges: %q, want %d", names, want)
			}
			return nil
		})
	}
	down.setPolicy("exchanges", object{"federation-upstream-set": "all"})
	down.setUpstream("first", up, object{"uri": up.uris()[0]})
	up.awaitMirrored("fed", "a")
	down.setUpstream("second", up, object{"uri": up.uris()[1]})
	down.awaitLinks(2, "running")
	check(down.t, local.QueueBind("inbox", "b", "fed", false, nil))
	up.awaitMirrored("fed", "a", "a", "b", "b")
	awaitInternalExchanges(2)
	for _, key := range []string{"a", "b"} { // each arrives once, because the links share their queue
		up.publish(remote, "fed", key, body(key))
		down.expect(inbox, key)
	}

	check(down.t, down.api("DELETE", "parameters/federation-upstream/"+down.vhost+"/first", nil, nil))
	awaitInternalExchanges(1)
	up.awaitMirrored("fed", "a", "b")
	up.publish(remote, "fed", "b", body("last"))
	down.expect(inbox, "last")
}
