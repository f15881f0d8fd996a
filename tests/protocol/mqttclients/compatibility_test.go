//go:build full

package mqttclients

import (
	"fmt"
	"reflect"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

// compatibilityScenarios cover what is specific to RabbitMQ's plugin, with its default settings.
var compatibilityScenarios = []scenarios{conversionScenarios, topicScenarios, queueScenarios, loginScenarios,
	permissionScenarios, managementScenarios}

// They use one node, because most of them expect a change through the API or AMQP to apply to the next packet.
func TestScenariosOfRabbitMQsPluginPass(t *testing.T) {
	t.Parallel()
	b, identities := newBroker(t, newHosts(1)...), provider.Start(t)
	start(t, b.prepareTrine(t, []string{"mqtt.allow_anonymous=true"}, "--oauth-issuer", identities.Issuer,
		"--oauth-resource-server-id", provider.Audience, "--oauth-clock-skew", "0s"))
	b.run(t, append(compatibilityScenarios, tokenScenarios(identities), isolationScenarios, keyScenarios, importedScenarios, accessScenarios)...)
}

// channel opens an AMQP 0-9-1 channel with publisher confirms.
func (v *vhost) channel(t *testing.T) *amqp.Channel { return v.channelAs(t, "guest") }

func (v *vhost) channelAs(t *testing.T, user string) *amqp.Channel {
	conn := nodes.Must(amqp.Dial("amqp://" + user + ":guest@" + v.nextHost() + "/" + v.name))(t)
	t.Cleanup(func() { _ = conn.Close() })
	channel := nodes.Must(conn.Channel())(t)
	check(t, channel.Confirm(false))
	return channel
}

// bindQueue declares a queue, and binds it to an exchange.
func (v *vhost) bindQueue(t *testing.T, queue, exchange, key string, arguments amqp.Table) *amqp.Channel {
	channel := v.channel(t)
	nodes.Must(channel.QueueDeclare(queue, true, false, false, false, arguments))(t)
	check(t, channel.QueueBind(queue, key, exchange, false, nil))
	return channel
}

// consume returns the messages that an exchange routes with a binding key, as an AMQP 0-9-1 consumer gets them.
func (v *vhost) consume(t *testing.T, exchange, key string) <-chan amqp.Delivery {
	queue := "bound to " + key
	return nodes.Must(v.bindQueue(t, queue, exchange, key, nil).Consume(queue, "", true, false, false, false, nil))(t)
}

func publishAMQP(t *testing.T, channel *amqp.Channel, exchange, key string, m amqp.Publishing) {
	t.Helper()
	confirm := nodes.Must(channel.PublishWithDeferredConfirm(exchange, key, false, false, m))(t)
	equal(t, "publisher confirm", nodes.Must(confirm.WaitContext(bounded(t)))(t), true)
}

func persistentText(body string) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)}
}

// awaitAPI polls a resource of the management API until the fields that T has are as expected.
func awaitAPI[T any](t *testing.T, v *vhost, path string, want T) {
	t.Helper()
	poller.Await(t, path, func() error {
		var got T
		if err := nodes.API(v.hosts[0], "GET", "guest:guest", path, nil, &got); err != nil {
			return err
		}
		if !reflect.DeepEqual(got, want) {
			return fmt.Errorf("got %+v, want %+v", got, want)
		}
		return nil
	})
}

type permissions struct {
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

var unrestricted = permissions{".*", ".*", ".*"}

// user is a user whose password is "guest".
type user struct {
	*vhost
	name string
}

func (v *vhost) createUser(t *testing.T, suffix string, p permissions) user {
	u := user{v, v.name + "-" + suffix}
	v.api(t, "PUT", "users/"+u.name, `{"password":"guest","tags":""}`)
	v.api(t, "PUT", "permissions/"+v.name+"/"+u.name, p)
	return u
}

// restrictTopics sets the user's topic permissions for amq.topic.
func (u user) restrictTopics(t *testing.T, write, read string) user {
	u.api(t, "PUT", "topic-permissions/"+u.vhost.name+"/"+u.name, map[string]string{"exchange": "amq.topic", "write": write, "read": read})
	return u
}

// login is the option to connect as the user.
func (u user) login(o *connectOptions) { o.Username = u.vhost.name + ":" + u.name }

func as(username, password string) option {
	return func(o *connectOptions) { o.Username, o.Password = username, []byte(password) }
}

func (v *vhost) expectConnack(t *testing.T, what string, want reason, clientID string, options ...option) {
	t.Helper()
	_, code := v.tryConnect(t, clientID, options...)
	equal(t, "CONNACK for "+what, code, want)
}

// expectVhost checks that a client is connected to the virtual host.
func (v *vhost) expectVhost(t *testing.T, exchange string, c *client) {
	t.Helper()
	deliveries := v.consume(t, exchange, c.ClientID())
	equal(t, "PUBACK for "+c.ClientID(), c.tryPublish(message(c.ClientID())), success)
	take(t, deliveries)
}
