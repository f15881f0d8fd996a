// Package mapping converts between the messages of MQTT and those of AMQP 0-9-1, for the MQTT server. Start with
// [Message]. Package topickey converts their topics.
//
// An MQTT message is stored as an ordinary AMQP message with RabbitMQ's mapping, so every other protocol, dead
// lettering and shovels can handle it. Whatever that mapping would lose is kept in headers that start with x-mqtt-,
// and most messages need none of them. An AMQP publisher can set these headers too, so none of them grants access.
package mapping
