package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// takenOver is a topic and a queue that were copied from another cluster, which was then replaced by a promotion.
var takenOver = feature{"taken-over", func(c *cluster) error {
	return c.withPeer(func(peer *cluster) error {
		return steps(
			func() error { return peer.createLinked("promoted") },
			func() error { return c.follow(peer, "promoted") },
			c.link("promote promoted --force --yes --skip 1000"),
			func() error { return c.writeLinked("promoted", 20, 5) },
			c.link("delete promoted --force --yes"))
	})
}, func(c *cluster) error {
	got, err := c.read("promoted-log", 0, 0)
	if err != nil {
		return err
	}
	if len(got) != 25 || got[19].Offset != 19 || got[20].Offset != 1020 || got[20].LeaderEpoch < 1024 {
		return fmt.Errorf("%d records, want 20 copied ones and 5 from offset 1020 in a raised epoch", len(got))
	}
	return steps(
		func() error { return holds("promoted-queue", lines("promoted", 25))(c) },
		func() error { return c.writeLinked("promoted", 25, 1) })
}}

// rejoined is a topic and a queue that follow another cluster, and their fenced predecessors with lost messages.
var rejoined = feature{"rejoined", func(c *cluster) error {
	return c.withPeer(func(peer *cluster) error {
		return steps(
			func() error { return c.createLinked("rejoined") },
			func() error { return peer.follow(c, "rejoined") },
			peer.link("pause rejoined"),
			func() error { return c.writeLinked("rejoined", 20, 5) },
			peer.link("promote rejoined --force --yes --skip 0"),
			func() error { return c.shows("trine/v1/role", `"phase":"fenced"`) },
			c.link("rejoin rejoined --yes"),
			c.link("status rejoined --wait 1m"))
	})
}, func(c *cluster) error {
	for _, name := range []string{"rejoined-log", "rejoined-queue"} {
		out, err := c.run("link lost export " + name)
		if n := strings.Count(out, "\n"); err != nil || n != 5 {
			return fmt.Errorf("%d lost messages of %s, want 5: %v", n, name, err)
		}
	}
	if err := c.with(func(ch *amqp.Channel) error { _, err := take(ch, "rejoined-queue"); return err }); err == nil {
		return fmt.Errorf("a following queue accepts a consumer")
	}
	return steps(
		func() error { return c.shows("trine/v1/role", `"phase":"standby"`) },
		c.link("promote rejoined --yes --skip 0"),
		func() error { return logged("rejoined-log", 1, 20)(c) },
		func() error { return holds("rejoined-queue", lines("rejoined", 20))(c) })
}}

// steps calls functions in order until one fails.
func steps(all ...func() error) error {
	for _, step := range all {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// withPeer runs a second cluster of one node, which is not archived.
func (c *cluster) withPeer(do func(peer *cluster) error) error {
	dir, err := os.MkdirTemp("", "released-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	peer := &cluster{program: c.program, dir: dir, n: 1, skippedHosts: 3, clockFile: c.clockFile}
	defer peer.stop(syscall.SIGKILL)
	return steps(peer.start, func() error { return do(peer) })
}

// run runs the program against the cluster, and returns its standard output.
func (c *cluster) run(args string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(c.program, append(strings.Fields(args), "--http", c.host(1)+":15672")...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "TRINE_FROM_PASSWORD=guest"), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("trine %s: %w: %s", args, err, &stderr)
	}
	return string(out), err
}

// link returns a step that runs a subcommand of trine link.
func (c *cluster) link(args string) func() error {
	return func() error {
		_, err := c.run("link " + args)
		return err
	}
}

// follow creates a link that copies what createLinked has created in the source, and waits for it.
func (c *cluster) follow(source *cluster, name string) error {
	const create = "create %s --from http://%s:15672 --from-user guest --advertise http://%s:15672 --topic %[1]s-log --queue %[1]s-queue"
	return steps(c.link(fmt.Sprintf(create, name, source.host(1), c.host(1))), c.link("status "+name+" --wait 1m"))
}

// createLinked creates the topic NAME-log and the queue NAME-queue, with 20 messages each.
func (c *cluster) createLinked(name string) error {
	declare := func(ch *amqp.Channel) error { return queue(ch, name+"-queue", amqp.Table{"x-queue-type": "quorum"}) }
	return steps(
		func() error { return c.topic(name+"-log", 1, nil) },
		func() error { return c.with(declare) },
		func() error { return c.writeLinked(name, 0, 20) })
}

func (c *cluster) writeLinked(name string, from, n int) error {
	if err := c.produce(kgo.NoCompression(), records(name+"-log", 0, from, n)); err != nil {
		return err
	}
	return c.with(func(ch *amqp.Channel) error {
		return publish(ch, "", name+"-queue", texts(lines(name, from+n)[from:])...)
	})
}
