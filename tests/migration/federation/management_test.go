//go:build full

package federation

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func (s *site) addUser(tags, write string) (login string) {
	s.t.Helper()
	name := s.vhost + "-" + tags
	check(s.t, s.api("PUT", "users/"+name, object{"password": "pw", "tags": tags}, nil))
	check(s.t, s.api("PUT", "permissions/"+s.vhost+"/"+name, object{"configure": ".*", "write": write, "read": ".*"}, nil))
	return name + ":pw"
}

func (s *site) awaitError(want string) {
	s.t.Helper()
	eventually(s.t, func() error {
		if l := s.awaitLinks(1, "error")[0]; !strings.Contains(l.Error, want) {
			return fmt.Errorf("got error %q, want %q", l.Error, want)
		}
		return nil
	})
}

func TestInvalidFederationDefinitionsAreRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, small.Hosts)
	put := func(component string, value any) error {
		return s.api("PUT", "parameters/"+component+"/"+s.vhost+"/x", object{"value": value}, nil)
	}
	for key, value := range (object{"max-hops": 0, "prefetch-count": 1 << 16, "ack-mode": "never", "trust-user-id": "yes",
		"queue-type": "stream", "exchange": strings.Repeat("x", 256), "expires": 1.5, "max_hops": 1}) {
		wantError(t, put("federation-upstream", object{"uri": "amqp://", key: value}), key)
		wantError(t, put("federation-upstream-set", []object{{"upstream": "up", key: value}}), key)
	}
	wantError(t, put("federation-upstream", object{"uri": []string{}}), "400")
	wantError(t, put("federation-upstream-set", object{"upstream": "up"}), "must be a JSON array")
	wantError(t, put("federation-upstream-set", []string{"up"}), "must be a JSON object")
	for want, definition := range map[string]object{
		"together": {"federation-upstream": "a", "federation-upstream-set": "all"},
		"pattern":  {"federation-upstream-pattern": "("},
	} {
		wantError(t, s.api("PUT", "policies/"+s.vhost+"/x", object{"pattern": "x", "definition": definition}, nil), want)
	}
}

func TestLinkErrorsAreReportedWithoutCredentials(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	down.subscribe("#")
	down.federate("exchanges", up, object{"uri": "amqp://guest:hunter2@" + up.hosts[0]})
	down.awaitError("ACCESS_REFUSED")
	var links []object
	check(down.t, down.api("GET", "federation-links/"+down.vhost+"/state/down", nil, &links))
	out, err := nodes.Shell(fmt.Sprintf(`export TRINE_HTTP=%s:15672; $0 federation links -p %s; $0 federation upstreams -p %[2]s;
		$0 federation upstreams --json -p %[2]s; curl -s $TRINE_HTTP/metrics -u guest:guest | grep federation`, down.hosts[0], down.vhost))
	check(down.t, err)
	if all := fmt.Sprint(links, out, small.Complaints()); len(links) != 1 || strings.Contains(all, "hunter2") ||
		!strings.Contains(out, "ACCESS_REFUSED") || !strings.Contains(out, `rabbitmq_federation_links{status="error"}`) {
		t.Errorf("links that are down, commands, metrics and log: %s", all)
	}

	restart := fmt.Sprintf("federation-links/vhost/%s/%s/%s/restart", down.vhost, links[0]["id"], links[0]["node"])
	manager, outsider := down.addUser("management", ".*"), newSite(t, small.Hosts).addUser("monitoring", ".*")
	for _, route := range []string{"", "/" + down.vhost, "/state/down", "/" + down.vhost + "/state/down"} {
		wantError(t, down.apiAs(manager, "GET", "federation-links"+route, nil, nil), "401")
	}
	wantError(t, down.apiAs(manager, "DELETE", restart, nil, nil), "401")
	wantError(t, down.apiAs(outsider, "DELETE", restart, nil, nil), "401")
	wantError(t, down.api("DELETE", "federation-links/vhost/"+down.vhost+"/none/node/restart", nil, nil), "404")
}

func TestLinkUsesPermissionsOfUpstreamAuthor(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	_, inbox := down.subscribe("#")
	down.setPolicy("exchanges", object{"federation-upstream-pattern": "^u"})
	account := "amqp://" + up.addUser("management", ".*") + "@" + up.hosts[0] + "/" + up.vhost
	setAs := func(login string, value object) {
		value["reconnect-delay"] = 1
		check(down.t, down.apiAs(login, "PUT", "parameters/federation-upstream/"+down.vhost+"/up", object{"value": value}, nil))
	}
	limited := down.addUser("policymaker", "^$")
	setAs(limited, object{"uri": up.uris()})
	down.awaitError("write access to exchange 'fed'")

	down.addUser("policymaker", ".*")
	setAs(limited, object{"uri": "amqp:///" + newSite(t, small.Hosts).vhost})
	down.awaitError("NOT_ALLOWED")
	setAs(limited, object{"uri": up.uris()})
	down.awaitError(`may not log in over loopback as "guest"`)
	setAs(limited, object{"uri": account, "trust-user-id": true})
	down.awaitError("requires the tag impersonator")

	setAs(down.addUser("policymaker,impersonator", ".*"), object{"uri": account, "trust-user-id": true})
	down.awaitLinks(1, "running")
	up.publish(up.channel(), "fed", "k", amqp.Publishing{Body: []byte("signed"), UserId: "guest"})
	if d := down.expect(inbox, "signed"); d.UserId != "guest" {
		t.Errorf("user_id is %q", d.UserId)
	}
}

func TestClustersWithDefaultNameDoNotShareUpstreamQueue(t *testing.T) {
	t.Parallel()
	up, first := newSite(t, large.Hosts), newSite(t, large.Hosts)
	second := &site{t, small.Hosts, first.vhost}
	second.create()
	var inboxes []<-chan amqp.Delivery
	for _, down := range []*site{first, second} {
		_, inbox := down.subscribe("#")
		inboxes = append(inboxes, inbox)
		down.federate("exchanges", up, nil)
		down.awaitLinks(1, "running")
	}
	up.publish(up.channel(), "fed", "k", body("for both"))
	first.expect(inboxes[0], "for both")
	second.expect(inboxes[1], "for both")
}

func TestChangedUpstreamKeepsOrReplacesItsQueue(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	_, inbox := down.subscribe("#")
	down.federate("exchanges", up, nil)
	down.awaitLinks(1, "running")
	down.setUpstream("up", up, object{"uri": "amqp://127.0.0.1:1"})
	down.awaitError("connection refused")
	remote := up.channel()
	up.publish(remote, "fed", "k", body("backlog"))
	down.setUpstream("up", up, object{"max-hops": 3, "ack-mode": "no-ack"})
	down.expect(inbox, "backlog")

	down.setUpstream("up", up, object{"message-ttl": 600000, "resource-cleanup-mode": "never"})
	down.awaitLinks(1, "running")
	up.publish(remote, "fed", "k", body("new queue"))
	down.expect(inbox, "new queue")

	check(down.t, down.api("DELETE", "parameters/federation-upstream/"+down.vhost+"/up", nil, nil))
	eventually(up.t, func() error {
		var connections []object
		if err := up.api("GET", "vhosts/"+up.vhost+"/connections", nil, &connections); err != nil || len(connections) != 1 {
			return fmt.Errorf("the link is still connected: %v", err)
		}
		return nil
	})
	up.publish(remote, "fed", "k", body("kept"))
	down.setUpstream("up", up, object{"message-ttl": 600000})
	down.expect(inbox, "kept")
}

func TestChangedUpstreamDrainsItsOldQueue(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	local, remote := down.channel(), up.channel()
	check(t, local.ExchangeDeclare("fed", "topic", true, false, false, false, nil))
	down.declareQueue(local, "blocker", "classic")
	check(t, local.QueueBind("blocker", "#", "fed", false, nil))
	down.federate("exchanges", up, nil)
	for i, change := range []object{{"queue-type": "quorum"}, {"expires": 600000}, {"exchange": "other", "expires": 600000}} {
		down.awaitLinks(1, "running")
		// A full local queue keeps the message unacknowledged in the upstream's queue.
		check(t, down.api("PUT", "policies/"+down.vhost+"/full", object{"pattern": "^blocker$", "apply-to": "queues",
			"definition": object{"max-length": 0, "overflow": "reject-publish"}}, nil))
		up.publish(remote, "fed", "k", body(fmt.Sprint("backlog ", i)))
		down.setUpstream("up", up, change)
		time.Sleep(3 * time.Second) // longer than a removed link waits before it deletes its queue
		check(t, down.api("DELETE", "policies/"+down.vhost+"/full", nil, nil))
		eventually(t, func() error {
			d, _, err := local.Get("blocker", true)
			if want := fmt.Sprint("backlog ", i); err != nil || string(d.Body) != want {
				return fmt.Errorf("got the message %q (%v), want %q", d.Body, err, want)
			}
			return nil
		})
		eventually(t, func() error {
			if queues := up.names("queues"); len(queues) != 1 {
				return fmt.Errorf("the upstream has the queues %q, want one", queues)
			}
			return nil
		})
	}
}

func TestInvalidImportStopsLinkAndKeepsItsMessages(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	_, inbox := down.subscribe("#")
	down.federate("exchanges", up, object{"expires": 600000})
	down.awaitLinks(1, "running")
	check(down.t, down.api("POST", "definitions", object{"parameters": []object{{"vhost": down.vhost, "name": "up",
		"component": "federation-upstream", "value": object{"uri": up.uris(), "expires": "soon"}}}}, nil))
	if l := down.awaitLinks(1, "shutdown")[0]; !strings.Contains(l.Error, "expires must be an integer") {
		t.Errorf("status: %+v", l)
	}
	time.Sleep(2 * time.Second) // longer than a removed link waits before it deletes its queue
	up.publish(up.channel(), "fed", "k", body("backlog"))
	down.setUpstream("up", up, object{"expires": 600000})
	down.expect(inbox, "backlog")
}

func TestOnlyEligibleObjectsAreFederated(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	ch := down.channel()
	down.declareQueue(ch, "plain", "classic")
	down.declareQueue(ch, "stream", "stream")
	_, err := ch.QueueDeclare("", false, true, true, false, nil)
	check(down.t, err)
	_, err = ch.QueueDeclare("internal", true, false, false, false, amqp.Table{"x-internal-purpose": "federation"})
	check(down.t, err)
	check(down.t, ch.ExchangeDeclare("internal", "fanout", true, false, true, false, nil))
	down.setUpstream("up", up, nil)
	check(down.t, down.api("PUT", "policies/"+down.vhost+"/all",
		object{"pattern": "", "apply-to": "all", "definition": object{"federation-upstream-set": "all"}}, nil))
	var names []string
	for _, l := range down.awaitLinks(6, "running") {
		names = append(names, l.Exchange+l.Queue)
	}
	if got, want := strings.Join(names, " "), "amq.direct amq.fanout amq.headers amq.match amq.topic plain"; got != want {
		t.Errorf("federated: %s; want %s", got, want)
	}
}

func TestFederationCommands(t *testing.T) {
	t.Parallel()
	up, down := newSite(t, large.Hosts), newSite(t, small.Hosts)
	run := func(args, want string) {
		t.Helper()
		out, _ := nodes.Trine(append(strings.Fields("federation "+args), "--http", down.hosts[0]+":15672", "-p", down.vhost)...)
		if !strings.Contains(out, want) {
			t.Errorf("trine federation %s: got %q, want %q", args, out, want)
		}
	}
	down.subscribe("#")
	down.setPolicy("exchanges", object{"federation-upstream-set": "some"})
	run("links", "No federation links")
	run("set east", "specify either --uri")
	run("set east -d max-hops=0 --uri "+up.uris()[0], "max-hops must be an integer from 1")
	file := filepath.Join(t.TempDir(), "uris")
	check(down.t, os.WriteFile(file, []byte(strings.Join(up.uris(), "\n")), 0o600))
	run("set east -d max-hops=2 --uri-file "+file, `Set upstream "east".`)
	run("set some --members east -d exchange=7", `Set upstream set "some".`)
	run("upstreams", "exchange=7 upstream=east")
	down.awaitLinks(1, "running")
	run("links", "running")
	if out, _ := nodes.Trine("federation", "links", "--http", down.hosts[0]+":15672"); !strings.Contains(out, down.vhost) {
		t.Errorf("the list for another virtual host does not mention %q: %s", down.vhost, out)
	}
	run("restart east", "Restarted 1 link.")
	run("restart west", "no link")
	run("start easy", "east")
	run("start some --upstream-set", `Started upstream set "some".`)
	run("delete some --upstream-set --yes", "Deleted upstream set")
	down.awaitLinks(0, "")
}
