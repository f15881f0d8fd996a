//go:build full

package fromrabbitmq

import (
	"fmt"
	"syscall"
	"testing"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestMirroredQueuesOfRabbitMQ310SurviveEachKill(t *testing.T) {
	const pattern, perKill = `^(?!amq\.).*`, 100
	shell(t, `"$0" status | grep -x "no cluster"`) // the installation is in PEERS_DIR, so the test cannot use another one
	t.Cleanup(func() { shell(t, `"$0" clean`) })
	shell(t, `"$0" start -v 3.10`)
	hosts, queues := []string{"127.0.84.1", "127.0.84.2", "127.0.84.3"}, []string{"orders", "mail", "amqp.jobs"}
	cluster := nodes.Serve(t, patience, hosts)
	from, to := newSites(t, "127.0.0.1", hosts[0], "mirrored")
	from.put("policies/VHOST/ha-all", object{"pattern": pattern, "definition": object{"ha-mode": "all", "ha-sync-mode": "automatic"}})
	from.put("users/app", object{"password": "secret", "tags": ""})
	from.put("permissions/VHOST/app", object{"configure": pattern, "write": ".*", "read": ".*"})
	total := perKill * len(hosts)
	for _, queue := range queues {
		from.declare(queue, nil)
		from.publish("", queue, numbered(total)...)
	}

	to.link(from)
	check(t, contains(to.show("permissions/VHOST/app"), pattern))
	to.awaitNoObstacles()
	_, err := to.cutoverWhenClear(object{})
	check(t, err)
	to.await("Phase:complete")
	shell(t, `"$0" kill 1`)

	for i, node := range cluster {
		survivor := site{t, hosts[(i+1)%len(hosts)], to.vhost}
		for _, queue := range queues {
			survivor.awaitMirrors(queue, 2)
		}
		node.Signal(syscall.SIGKILL)
		_ = node.Wait(t.Context()) // a killed process reports an error
		for _, queue := range queues {
			survivor.awaitMirrors(queue, 1)
			deliveries, disconnect := survivor.consume(queue, 1, false)
			expectNumbered(t, deliveries, i*perKill, (i+1)*perKill)
			disconnect()
			survivor.publish("", queue, numbered(perKill)...)
			survivor.awaitReady(queue, total, total)
		}
		check(t, node.Start())
		check(t, launch.Cluster{node}.WaitReady(t.Context(), patience))
	}
}

// awaitMirrors waits until a queue has that many in-sync replicas besides its leader.
func (s site) awaitMirrors(queue string, want int) {
	s.t.Helper()
	eventually(s.t, func() error {
		var q struct {
			Mirrors []string `json:"synchronised_slave_nodes"`
		}
		err := s.api("GET", "queues/VHOST/"+queue, nil, &q)
		if err == nil && len(q.Mirrors) != want {
			return fmt.Errorf("queue %s has the mirrors %q, want %d", queue, q.Mirrors, want)
		}
		return err
	})
}
