// Package rabbitmqclients tests unmodified AMQP 1.0 and stream protocol clients against real nodes.
//
// Each client runs a set of scenarios in its own virtual host. CI runs the Go clients against one node. The release tier
// runs every client against one node and against three:
//
//	tests/install --long
//	go test -tags full -skip OnRabbitMQ ./tests/protocol/rabbitmqclients
//
// All scenarios except those that kill nodes also pass on one node of RabbitMQ. After you change one, check that with:
//
//	bench/peers/rabbitmq/rabbitmq install 4.3
//	go test -tags full -run OnRabbitMQ ./tests/protocol/rabbitmqclients
//
// The scenarios in Java, Python and JavaScript are programs that print "PASS NAME" or "FAIL NAME REASON" for each
// scenario. They read these environment variables:
//
//	HOSTS          the nodes' addresses, separated by commas; all nodes use the standard ports
//	VHOST          the virtual host, and the name of a second user; the password of both guest and this user is "guest"
//	CA_FILE        the nodes' certificate
//	TOKEN_URL      the token endpoint for the OAuth client "app"
//	CLIENT_SECRET  the secret of that client
//	TOKEN_SECONDS  the time after which the nodes have stopped accepting a token
//	CONTROL_URL    a server on which /close/N closes the second user's connections once there are N of them, and
//	               /kill/N and /start/N kill and restart node N
package rabbitmqclients
