package model

// Protocol identifies a wire protocol, and its version where RabbitMQ counts the versions separately.
type Protocol uint8

// The wire protocols.
const (
	AMQP091 Protocol = iota
	AMQP10
	Stream
	STOMP10
	STOMP11
	STOMP12
	MQTT310
	MQTT311
	MQTT50
)

// Protocols lists the wire protocols.
var Protocols = [...]Protocol{AMQP091, AMQP10, Stream, STOMP10, STOMP11, STOMP12, MQTT310, MQTT311, MQTT50}

var protocolTraits = [len(Protocols)]struct {
	name    string // in RabbitMQ's management API
	label   string // in RabbitMQ's metrics
	variant string // see socket.Client.Variant
	renewal string // how a client replaces its OAuth token
}{
	AMQP091: {"AMQP 0-9-1", "amqp091", "", "connection.update-secret"},
	AMQP10:  {"AMQP 1-0", "amqp10", "1.0", "PUT /auth/tokens"},
	Stream:  {"stream", "stream", "stream", "SaslAuthenticate"},
	STOMP10: {"STOMP 1.0", "STOMP 1.0", "STOMP 1.0", "a new connection"},
	STOMP11: {"STOMP 1.1", "STOMP 1.1", "STOMP 1.1", "a new connection"},
	STOMP12: {"STOMP 1.2", "STOMP 1.2", "STOMP 1.2", "a new connection"},
	MQTT310: {"MQTT 3-1", "mqtt310", "MQTT 3.1", "a new connection"},
	MQTT311: {"MQTT 3-1-1", "mqtt311", "MQTT 3.1.1", "a new connection"},
	MQTT50:  {"MQTT 5-0", "mqtt50", "MQTT 5.0", "a new connection"},
}

// String returns the protocol's name in RabbitMQ's management API.
func (p Protocol) String() string { return protocolTraits[p].name }

// Label returns the protocol's name in RabbitMQ's metrics.
func (p Protocol) Label() string { return protocolTraits[p].label }

// IsMQTT reports whether p is a version of MQTT.
func (p Protocol) IsMQTT() bool { return p >= MQTT310 && p <= MQTT50 }

// SetProtocol sets the version that the handshake has negotiated. Call it before OpenVHost.
func (c *Client) SetProtocol(p Protocol) {
	c.protocol = p
	c.Auth.SetCounter(c.broker.Logins(p))
}
