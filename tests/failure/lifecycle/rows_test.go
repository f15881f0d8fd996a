//go:build full

package lifecycle

import (
	"fmt"
	"strings"

	"trine/tests/support/nodes"
)

// row is a feature of a protocol. Its queues and topics have the cluster's default mode, unless it says otherwise.
type row struct {
	name string
	// create must succeed if the objects exist. The other two functions return when their session fails.
	create, produce, consume func(*session) error
	// objects are the API paths that delete what the row has created, with the flow's name as the argument.
	objects []string

	alwaysReplicated bool // it has three replicas regardless of the default
	log              bool // consumed messages remain, so another group can read them
	transient        bool // its messages are lost with the consumer's connection
}

var rows = []row{
	classicQueue, deadLetters, delayedExchange, amqpTransactions, exclusiveQueue, amqp10Queue, stompQueue, streamProtocol, mqttSession,
	kafkaGroup, kafkaTransactions,
	rocketRetries, rocketTransactions, rocketDelays,
}

const guest = "guest:guest"

type object = map[string]any

// post creates an object with the HTTP API, unless it exists.
func (s *session) post(path string, body object) error {
	return ignoreStatus(409, nodes.API(s.host, "POST", guest, "trine/v1/"+path, body, nil))
}

func ignoreStatus(status int, err error) error {
	if err != nil && strings.Contains(err.Error(), fmt.Sprintf(": %d ", status)) {
		return nil
	}
	return err
}
