package setup

import (
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/mqttapi"
)

// startMQTT starts the MQTT server and its HTTP routes. A node without a listener needs them too, because it may lead
// the streams with the sessions.
func startMQTT(h *protocol.Host, b *model.Broker, config settings.MQTT) *mqtt.Server {
	server := mqtt.New(b, h.Core, config)
	h.Closing(server.Close)
	h.HTTP.Tell(mqtt.Monitor{Server: server, Disk: h.Disk})
	h.HTTP.Route(mqttapi.Routes(mqttapi.Options{Gate: h.Gate, Core: h.Core,
		Server: server, Exchange: config.Exchange, Survey: h.HTTP.Survey,
		HasVHost: func(name string) bool { return b.View().HasHost(name) }})...)
	return server
}
