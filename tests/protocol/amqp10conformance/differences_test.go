//go:build full

package amqp10conformance

import (
	"maps"
	"testing"
)

// differences lists where Trine answers differently from RabbitMQ on purpose, and why. The transcripts refer to these
// names, and docs/reference/RABBITMQ-DIFFERENCES.md describes the same differences.
var differences = map[string]string{
	"aborted":           "RabbitMQ stores an aborted delivery, which duplicates the message when the client sends it again.",
	"active-flow":       "The flow that activates a consumer does not wait for the number of available messages.",
	"annotation-keys":   "Accepting a key without x- loses nothing, and clients of other brokers send such keys.",
	"annotation-types":  "RabbitMQ turns a timestamp in a modified outcome into a long. Trine keeps the type.",
	"binary-ids":        "A string that is not UTF-8 is invalid in AMQP 1.0, and clients fail to decode it.",
	"browsing":          "RabbitMQ consumes the messages that a client only wanted to browse.",
	"dead-letter-ttl":   "Dead-lettering removes the expiration, but RabbitMQ still shows it if 0-9-1 published it.",
	"delivery-mode":     "Delivery mode 1 means the same as none, and Trine converts streams as it converts queues.",
	"empty-queue-name":  "An address without a name is malformed, as it is for a sender.",
	"exact-length":      "A quorum queue in RabbitMQ accepts messages beyond its length limit.",
	"hidden-queues":     "A user without permission must not find out whether a queue exists.",
	"ignored-arguments": "Earlier releases of Trine accepted the arguments for delayed retry on any queue.",
	"implicit-queues":   "The type overrides the virtual host's default. A dynamic queue never outlives its link.",
	"late-credit":       "RabbitMQ's own Go client can send a management request before the credit for its response.",
	"reply-queues":      "Replies go through a temporary queue, which keeps those that RabbitMQ drops for lack of credit.",
	"retry-arguments":   "RabbitMQ accepts invalid arguments for delayed retry, and ignores them.",
	"selectors":         "RabbitMQ ignores a selector that it cannot apply, and delivers messages that do not match it.",
	"single-capability": "The standard allows one symbol instead of an array.",
	"stack-traces":      "RabbitMQ ends the session with an internal error and a stack trace.",
	"target-echo":       "A null target means a refused link to some clients.",
	"uuid-and-char":     "RabbitMQ closes the connection of the 0-9-1 consumer.",
}

func TestEveryListedDifferenceOccurs(t *testing.T) {
	unused := maps.Clone(differences)
	for _, file := range append(loadTranscripts(t, sharedTranscripts), loadTranscripts(t, failureTranscript)...) {
		for _, s := range file.scenarios {
			for _, step := range s.steps {
				delete(unused, step.reason)
			}
		}
	}
	for name := range unused {
		t.Errorf("no scenario shows the difference %q", name)
	}
}
