// Package stomp tests STOMP against real nodes. `make test` runs the transcripts in testdata, whose format is described
// in transcript_test.go. The release tier adds stomp.py, stompjs and Spring's broker relay on three nodes, and kills the
// leader of a quorum queue.
//
// The transcripts and the clients also run on one node of RabbitMQ. After you change one of them, check that with:
//
//	bench/peers/rabbitmq/rabbitmq install 4.3
//	go test -tags full -run RabbitMQ ./tests/protocol/stomp
//
// The clients are programs that exit with an error if a check fails. They read these environment variables:
//
//	HOSTS      the nodes' addresses, separated by commas; all nodes use the standard ports
//	VHOST      the virtual host, and the name of a user whose password is "secret"
//	CA_FILE    the authority of the nodes' certificate
//	CERT_FILE  the user's certificate
//	KEY_FILE   its private key
package stomp
