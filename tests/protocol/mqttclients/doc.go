// Package mqttclients tests unmodified MQTT clients against real nodes, and compares Trine with RabbitMQ's MQTT plugin.
//
// `make test` runs Paho's two Go clients through three nodes. The release tier adds Paho for Python, MQTT.js in Node.js and
// in Chromium, HiveMQ's client and the Mosquitto tools. CI runs the scenarios that are specific to RabbitMQ: the conversion to
// and from AMQP, queues, virtual hosts, permissions and settings. Each scenario has its own virtual host.
//
// The same scenarios pass on RabbitMQ. Where the brokers differ by design, a Go scenario states both results with
// differs, and the other languages' scenarios are listed in unsupportedByRabbitMQ. After you change one, run:
//
//	bench/peers/rabbitmq/rabbitmq install 4.3
//	go test -tags full -run OnRabbitMQ ./tests/protocol/mqttclients
//
// One test migrates a Sparkplug system from a running RabbitMQ:
//
//	bench/peers/rabbitmq/rabbitmq install 4.2
//	go test -tags full -run FromRabbitMQ ./tests/protocol/mqttclients
//
// The scenarios in Java, Python and JavaScript are programs that print "PASS NAME" or "FAIL NAME REASON" for each
// scenario. They read these environment variables:
//
//	HOSTS            the nodes' addresses, separated by commas; all nodes use the standard ports
//	MQTT_USER        the username as VHOST:USER; the password is "guest"
//	CA_FILE          the authority that signed the nodes' certificate
//	TIMEOUT_SECONDS  the time limit of each step
package mqttclients
