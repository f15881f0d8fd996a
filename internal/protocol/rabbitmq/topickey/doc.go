// Package topickey is the mapping between MQTT topics and AMQP routing keys. Start with [Routing] and [Topic].
//
// A routing key has a dot for both the slashes and the dots of a topic, so it does not always identify the topic. A
// message therefore has the first topic that this list gives it, whoever has published or forwarded it:
//
//	the header x-mqtt-topic, if it agrees with the key    hosts.10.0.0.1      hosts/10.0.0.1
//	a Sparkplug namespace, in either spelling             spBv1___0.plant     spBv1.0/plant
//	the key, in which ~dot~ is a dot within a level       fw.v1~dot~2         fw/v1.2
//
// The binding of a subscription has yet another form, in which one level is always one word ([Binding]). Package
// topology routes each message that reaches MQTT's exchange by all keys of its topic ([Aliases]), so no publisher
// needs to know about them. The package is pure.
package topickey
