package mqtt

import (
	"strings"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/service/auth"
)

// checkReservedTopic refuses a topic below $SYS, because monitoring tools take those for the broker's own reports. The
// exception is the topic on which a Mosquitto bridge reports its state.
func checkReservedTopic(topic string) error {
	if !strings.HasPrefix(topic, "$SYS/") || mqtttopic.Match("$SYS/broker/connection/+/state", topic) {
		return nil
	}
	return violation(wire.NotAuthorized, "clients may not publish to topic %.100q, because $SYS/ is reserved; use another topic", topic)
}

// authorizeTakeover checks that the client may close the connection of the given user, which has the same client ID. For
// another user's, it needs a permission for a queue of that ID, whether that exists or not.
func (c *conn) authorizeTakeover(rights *acl.Rights, user string) error {
	if user == c.Auth.Principal().QualifiedName() {
		return nil
	}
	err := rights.MayKnow(auth.Queue, queueName(c.clientID))
	if acl.IsDenial(err) && rights.MayKnow(auth.Queue, relayedQueueName(c.clientID)) == nil {
		return nil
	}
	return err
}
