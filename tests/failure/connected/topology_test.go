//go:build full

package connected

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// amqpChange makes a change on a new connection.
func (c *cell) amqpChange(change func(channel) error) func(int) error {
	return func(node int) error { return c.withChannel(node, change) }
}

// apiChange makes a change through the management API. A repeated deletion finds nothing, which is a success.
func (c *cell) apiChange(method, path string, body any) func(int) error {
	return func(node int) error {
		err := c.run.api(node, method, path, body, nil)
		if method == "DELETE" && hasStatus(err, http.StatusNotFound) {
			return nil
		}
		return err
	}
}

func hasStatus(err error, status int) bool {
	return err != nil && strings.Contains(err.Error(), fmt.Sprintf(": %d %s", status, http.StatusText(status)))
}

func declareQueue(c *cell) {
	c.operate(operation{change: c.amqpChange(func(ch channel) error { return ch.declare(c.name, quorum) }),
		probe: c.arrivalProbe("", c.name, c.name)})
}

func redeclareQueue(c *cell) {
	c.declare(c.name, quorum)
	c.operate(operation{probe: c.arrivalProbe("", c.name, c.name), change: c.amqpChange(func(ch channel) error {
		_, err := ch.QueueDelete(c.name, false, false, false)
		return errors.Join(err, ch.declare(c.name, quorum))
	})})
}

// bindQueue adds a second binding, so that a node that does not know it can still route the message.
func bindQueue(c *cell) {
	c.declare(c.name, quorum)
	c.declare(c.name+"-bound", quorum)
	c.declareExchange(c.name + "-bound")
	c.operate(operation{change: c.amqpChange(func(ch channel) error { return ch.QueueBind(c.name, "", c.name, false, nil) }),
		probe: c.arrivalProbe(c.name, "", c.name)})
}

func unbindQueue(c *cell) {
	c.declare(c.name, quorum)
	c.declareExchange(c.name)
	in := c.newInbox(c.name)
	c.operate(operation{change: c.amqpChange(func(ch channel) error { return ch.QueueUnbind(c.name, "", c.name, nil) }),
		probe: c.amqpProbe(guest, func(ch channel) error {
			body := uniqueBody()
			if err := ch.send(c.name, "", body, false); err != nil {
				return err
			}
			found, err := in.has(body)
			return errors.Join(err, contradictedIf(found, "the message was routed to the queue"))
		})})
}

func deleteQueue(c *cell) {
	c.declare(c.name, quorum)
	c.operate(operation{
		change: c.amqpChange(func(ch channel) error {
			_, err := ch.QueueDelete(c.name, false, false, false)
			return err
		}),
		probe: c.amqpProbe(guest, func(ch channel) error {
			returned := ch.NotifyReturn(make(chan amqp.Return, 1))
			if err := ch.send("", c.name, uniqueBody(), true); err != nil {
				return err
			}
			return contradictedIf(len(returned) == 0, "a mandatory message was confirmed, and not returned")
		})})
}

func purgeQueue(c *cell) {
	c.declare(c.name, quorum)
	c.fill("purged")
	c.operate(operation{
		change: c.amqpChange(func(ch channel) error {
			_, err := ch.QueuePurge(c.name, false)
			return err
		}),
		probe: c.amqpProbe(guest, func(ch channel) error {
			_, found, err := ch.Get(c.name, false)
			return errors.Join(err, contradictedIf(found, "the purged message was delivered"))
		})})
}

func deleteExchange(c *cell) {
	c.declare(c.name, quorum)
	c.declareExchange(c.name)
	c.operate(operation{change: c.amqpChange(func(ch channel) error { return ch.ExchangeDelete(c.name, false, false) }),
		probe: c.refusalProbe(guest, c.name, "", amqp.NotFound)})
}

// setPolicy adds an alternate exchange to an exchange without bindings.
func setPolicy(c *cell) {
	source := c.name + "-source"
	c.declare(c.name, quorum)
	c.declareExchange(c.name)
	c.put("exchanges/%2F/"+source, object{"type": "fanout", "durable": true})
	c.operate(operation{probe: c.arrivalProbe(source, "", c.name), change: c.apiChange("PUT", "policies/%2F/"+c.name,
		object{"pattern": source, "apply-to": "exchanges", "definition": object{"alternate-exchange": c.name}})})
}

// loginProbe connects as a user, which the node must accept or refuse.
func (c *cell) loginProbe(as login, accepted bool) probe {
	return withoutConnection(func(node int) error {
		ch, err := c.open(node, as)
		if err == nil {
			ch.disconnect()
		} else if !errors.Is(err, amqp.ErrCredentials) {
			return err
		}
		// The library also reports ErrCredentials if the node closes the connection for another reason.
		if err != nil && accepted && node == c.run.offline {
			return err
		}
		return contradictedIf((err == nil) != accepted, "the result of the login is %v", err)
	})
}

func grantLogin(c *cell) {
	as := c.newUser("/")
	c.put("users/"+c.name, object{"password": "former", "tags": ""})
	c.operate(operation{change: c.apiChange("PUT", "users/"+c.name, object{"password": c.name, "tags": ""}), probe: c.loginProbe(as, true)})
}

func deleteUser(c *cell) {
	as := c.newUser("/")
	c.operate(operation{change: c.apiChange("DELETE", "users/"+c.name, nil), probe: c.loginProbe(as, false)})
}

func revokePermission(c *cell) {
	c.declare(c.name, quorum)
	as := c.newUser("/")
	c.operate(operation{change: c.apiChange("PUT", "permissions/%2F/"+c.name, object{"configure": "", "write": "", "read": ""}),
		probe: c.refusalProbe(as, "", c.name, amqp.AccessRefused)})
}

// consumeBacklog connects a new consumer during the disturbance, which must be able to empty its queue.
func consumeBacklog(c *cell) {
	c.declare(c.name, quorum)
	c.fill("backlog")
	c.operate(operation{change: c.amqpChange(func(ch channel) error {
		deliveries, err := ch.Consume(c.name, "consumer", false, false, false, false, nil)
		if err != nil {
			return err
		}
		d, delivered := <-deliveries
		if !delivered {
			return errors.New("the subscription has ended")
		}
		return d.Ack(false)
	})})
	c.Await("messages in the queue", func() any { return c.countMessages() }, "0")
}

// countMessages returns the number of ready and unacknowledged messages in the row's queue, or why it is unknown.
func (c *cell) countMessages() any {
	var queue struct{ Messages *int }
	if err := c.run.api(c.run.healthy, "GET", "queues/%2F/"+c.name, nil, &queue); err != nil || queue.Messages == nil {
		return fmt.Sprint("unknown: ", err)
	}
	return *queue.Messages
}

// managementLists declares a queue, which every node must then list.
func managementLists(c *cell) {
	c.operate(operation{change: c.apiChange("PUT", "queues/%2F/"+c.name, object{"durable": true, "arguments": quorum}),
		probe: withoutConnection(func(node int) error {
			var queues []struct{ Name string }
			if err := c.run.api(node, "GET", "queues", nil, &queues); err != nil {
				return err
			}
			listed := slices.ContainsFunc(queues, func(q struct{ Name string }) bool { return q.Name == c.name })
			return contradictedIf(!listed, "the queue is not listed")
		})})
}

// statusAndLists expects a prompt answer, although a node does not report its part.
func statusAndLists(c *cell) {
	paths := []string{"trine/v1/health", "trine/v1/groups", "trine/v1/clients", "overview", "nodes", "connections", "channels", "consumers"}
	c.operate(operation{change: func(node int) (err error) {
		results := make(chan error, len(paths))
		for _, path := range paths {
			go func() { results <- c.run.api(node, "GET", path, nil, nil) }()
		}
		for range paths {
			err = errors.Join(err, <-results)
		}
		return err
	}})
}

func backup(c *cell) {
	c.declare(c.name, quorum)
	c.fill("saved")
	dir := c.TempDir()
	c.operate(operation{slow: true, change: func(node int) error {
		out, err := c.run.tryTrine(node, "backup", "create", filepath.Join(dir, uniqueBody()), "--queue", c.name)
		if err == nil && !strings.Contains(out, "1 message") {
			return fmt.Errorf("the backup lacks the message: %s", out)
		}
		return err
	}})
}

// consoleSession logs in once. The session must be valid on every node afterward.
func consoleSession(c *cell) {
	as := c.newUser("/")
	var cookies []*http.Cookie
	c.eventually(func() error {
		response, err := http.PostForm("http://"+c.run.host(c.client)+":15672/api/login", url.Values{"username": {as.user}, "password": {as.user}})
		if err != nil {
			return err
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		cookies = response.Cookies()
		return nil
	})
	c.Enter(after)
	for _, node := range allNodes {
		request := nodes.Must(http.NewRequestWithContext(c.Timeout(), "GET", "http://"+c.run.host(node)+":15672/api/whoami", nil))(c)
		for _, cookie := range cookies {
			request.AddCookie(cookie)
		}
		response := nodes.Must(http.DefaultClient.Do(request))(c)
		response.Body.Close()
		c.Expect("status", response.StatusCode, "200")
	}
}
