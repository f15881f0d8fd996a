//go:build full

package copies

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"trine/tests/migration/standby/site"
)

// stompSession is a STOMP connection that records the bodies of its messages.
type stompSession struct {
	c        *cell
	conn     net.Conn
	receipts chan string // or the text of an ERROR frame

	mu     sync.Mutex
	bodies []string
}

// stompSession connects to the first node, which the failover columns stop.
func (c *cell) stompSession(vhost string) *stompSession {
	c.Helper()
	s := &stompSession{c: c, receipts: make(chan string, 10)}
	site.Eventually(c.T, func() (err error) {
		s.conn, err = net.Dial("tcp", c.run.cluster().Address(1, "stomp"))
		return err
	})
	c.Cleanup(func() { s.conn.Close() })
	go func() {
		defer close(s.receipts)
		for in := bufio.NewReader(s.conn); ; {
			frame, err := in.ReadString(0)
			if err != nil {
				return
			}
			command, _, _ := strings.Cut(strings.TrimLeft(frame, "\n"), "\n")
			switch _, body, _ := strings.Cut(strings.TrimSuffix(frame, "\x00"), "\n\n"); command {
			case "MESSAGE":
				s.mu.Lock()
				s.bodies = append(s.bodies, body)
				s.mu.Unlock()
			case "ERROR":
				s.receipts <- frame
			default:
				s.receipts <- ""
			}
		}
	}()
	s.request("CONNECT", "", "accept-version:1.2", "host:"+vhost, "login:guest", "passcode:guest")
	return s
}

// request sends a frame, and waits for its receipt.
func (s *stompSession) request(command, body string, headers ...string) *stompSession {
	s.c.Helper()
	if command != "CONNECT" {
		headers = append(headers, "receipt:1")
	}
	_, err := fmt.Fprintf(s.conn, "%s\n%s\n\n%s\x00", command, strings.Join(headers, "\n"), body)
	check(s.c, err)
	select {
	case failure, open := <-s.receipts:
		if failure != "" || !open {
			s.c.Fatalf("%s has failed: %q", command, failure)
		}
	case <-s.c.Timeout().Done():
		s.c.Fatalf("%s has no receipt", command)
	}
	return s
}

// subscribe starts or resumes a durable subscription, whose queue has the row's name.
func (s *stompSession) subscribe(key string) *stompSession {
	s.c.Helper()
	return s.request("SUBSCRIBE", "", "id:1", "destination:/topic/"+key, "durable:true", "auto-delete:false",
		"x-queue-type:quorum", "x-queue-name:"+s.c.name)
}

func (s *stompSession) send(key, body string, headers ...string) {
	s.c.Helper()
	s.request("SEND", body, append(headers, "destination:/topic/"+key, "persistent:true")...)
}

func (s *stompSession) received() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.bodies)
}

// distinct returns a query for the messages of a subscriber without their repetitions, which a link may cause.
func distinct(received func() []string) func() any {
	return func() any {
		var first []string
		for _, body := range received() {
			if !slices.Contains(first, body) {
				first = append(first, body)
			}
		}
		return first
	}
}

// api sends a request to the management API until it succeeds.
func (c *cell) api(method, path string, body any) {
	c.Helper()
	site.Eventually(c.T, func() error { return c.run.cluster().API(method, "guest:guest", path, body, nil) })
}

func stompDurableSubscription(c *cell) {
	c.stompSession("/").subscribe(c.name+".*").request("DISCONNECT", "")
	c.stompSession("/").send(c.name+".a", "before")
	c.copy()
	c.stompSession("/").send(c.name+".b", "after")
	subscriber := c.stompSession("/").subscribe(c.name + ".*")
	c.Await("messages", func() any { return subscriber.received() }, "before, after")
}

// mqttImportedSession has RabbitMQ's two queues with a message in each, and is first resumed after the copy.
func mqttImportedSession(c *cell) {
	subscriber, ch := c.device("subscriber"), c.channel()
	for queue, key := range map[string]string{subscriber.queue(): "v1.2.*", strings.TrimSuffix(subscriber.queue(), "1") + "0": "readings"} {
		c.declare(ch, queue, nil)
		check(c, ch.QueueBind(queue, c.name+"."+key, "amq.topic", false, nil))
	}
	publisher := c.device("publisher").connect()
	publisher.publish("readings", "old reading", 1)
	publisher.publish("v1.2/image", "old image", 1)
	c.copy()
	c.Expect("session", subscriber.connect().conn.Present, "true")
	publisher.connect().publish("readings", "new reading", 1)
	publisher.publish("v1.2/image", "new image", 1)
	c.Await("messages", subscriber.messages, "old reading, old image, new reading, new image")
}

// linkedTopics sends a topic with dots from MQTT and STOMP in one virtual host to subscribers of both protocols in another.
// kind is the link's command in the CLI, and list is its route in the management API.
func linkedTopics(c *cell, kind, list string, create func(upstream, downstream string)) {
	upstream, downstream := c.name+"-upstream", c.name+"-downstream"
	for _, vhost := range []string{upstream, downstream} {
		c.api("PUT", "vhosts/"+vhost, "{}")
		c.api("PUT", "permissions/"+vhost+"/guest", `{"configure":".*","write":".*","read":".*"}`)
	}
	subscriber, publisher := c.device("subscriber"), c.device("publisher")
	subscriber.VHost, publisher.VHost = downstream, upstream
	subscriber.connect().subscribe("v1.2/+", 1).conn.Disconnect()
	c.stompSession(downstream).subscribe(c.name+".#").request("DISCONNECT", "")
	create(upstream, downstream)
	publish := func(when string) {
		publisher.connect().publish("v1.2/a.bin", "MQTT "+when, 1)
		c.stompSession(upstream).send(c.name+".v1.2.a.bin", "STOMP "+when, "x-mqtt-topic:"+c.name+"/v1.2/a.bin")
	}
	publish("before")
	c.Await("messages that have crossed the link", func() any {
		var queue struct{ Messages int }
		_ = c.run.cluster().API("GET", "guest:guest", "queues/"+downstream+"/"+subscriber.queue(), "", &queue) // it is polled
		return queue.Messages >= 2
	}, "true")
	c.copy()
	publish("after")
	if c.run.target != nil { // a link that was copied to another cluster is stopped
		site.Eventually(c.T, func() error {
			_, err := c.run.current.Try("", kind, "start", c.name, "--vhost", downstream)
			return err
		})
	}
	c.Await("state of the link", func() any {
		var links []struct{ State, Status string }
		if err := c.run.cluster().API("GET", "guest:guest", list+"/"+downstream, "", &links); err != nil || len(links) != 1 {
			return fmt.Sprint(links, err)
		}
		return cmp.Or(links[0].State, links[0].Status)
	}, "running")
	publish("last")
	const want = "MQTT before, STOMP before, MQTT after, STOMP after, MQTT last, STOMP last"
	c.Await("MQTT messages", distinct(subscriber.connect().received), want)
	c.Await("STOMP messages", distinct(c.stompSession(downstream).subscribe(c.name+".#").received), want)
}

func topicsThroughFederation(c *cell) {
	linkedTopics(c, "federation", "federation-links", func(upstream, downstream string) {
		c.api("PUT", "parameters/federation-upstream/"+downstream+"/"+c.name,
			`{"value":{"uri":"amqp:///`+upstream+`","queue-type":"quorum","reconnect-delay":1}}`)
		c.api("PUT", "policies/"+downstream+"/federated",
			`{"pattern":"^amq.topic$","apply-to":"exchanges","definition":{"federation-upstream":"`+c.name+`"}}`)
		c.Await("bindings on the upstream", func() any {
			var bindings []any
			_ = c.run.cluster().API("GET", "guest:guest", "exchanges/"+upstream+"/amq.topic/bindings/source", "", &bindings) // it is polled
			return len(bindings)
		}, "2")
	})
}

func topicsThroughShovel(c *cell) {
	linkedTopics(c, "shovel", "shovels", func(upstream, downstream string) {
		c.api("PUT", "queues/"+upstream+"/"+c.name, `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
		c.api("POST", "bindings/"+upstream+"/e/amq.topic/q/"+c.name, `{"routing_key":"#"}`)
		c.api("PUT", "parameters/shovel/"+downstream+"/"+c.name, `{"value":{"src-uri":"amqp:///`+upstream+`","src-queue":"`+c.name+
			`","dest-uri":"amqp:///`+downstream+`","dest-exchange":"amq.topic","reconnect-delay":1}}`)
	})
}
