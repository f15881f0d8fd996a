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

// MQTTVersion is the cluster version from which every node can lead the streams with MQTT's state.
const MQTTVersion = 12

// Protocols lists the wire protocols.
var Protocols = [...]Protocol{AMQP091, AMQP10, Stream, STOMP10, STOMP11, STOMP12, MQTT310, MQTT311, MQTT50}

var protocolTraits = [len(Protocols)]struct {
	name           string // in RabbitMQ's management API
	label          string // in RabbitMQ's metrics
	title          string // in error messages
	variant        string // see socket.Client.Variant
	renewal        string // how a client replaces its OAuth token
	clusterVersion int    // the oldest cluster version that supports the protocol
}{
	AMQP091: {"AMQP 0-9-1", "amqp091", "AMQP 0-9-1", "", "connection.update-secret", 0},
	AMQP10:  {"AMQP 1-0", "amqp10", "AMQP 1.0", "1.0", "PUT /auth/tokens", RabbitMQ4Version},
	Stream:  {"stream", "stream", "the stream protocol", "stream", "SaslAuthenticate", RabbitMQ4Version},
	STOMP10: {"STOMP 1.0", "STOMP 1.0", "STOMP", "STOMP 1.0", "a new connection", 0},
	STOMP11: {"STOMP 1.1", "STOMP 1.1", "STOMP", "STOMP 1.1", "a new connection", 0},
	STOMP12: {"STOMP 1.2", "STOMP 1.2", "STOMP", "STOMP 1.2", "a new connection", 0},
	MQTT310: {"MQTT 3-1", "mqtt310", "MQTT", "MQTT 3.1", "a new connection", MQTTVersion},
	MQTT311: {"MQTT 3-1-1", "mqtt311", "MQTT", "MQTT 3.1.1", "a new connection", MQTTVersion},
	MQTT50:  {"MQTT 5-0", "mqtt50", "MQTT", "MQTT 5.0", "a new connection", MQTTVersion},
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
