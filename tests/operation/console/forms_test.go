//go:build full

package console

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

func TestFormsDoWhatTheyState(t *testing.T) {
	c := sharedCluster(t)
	ch := channel(t, c)
	for _, name := range []string{"forms.backlog", "forms.moved"} {
		nodes.Must(ch.QueueDeclare(name, true, false, false, false, nil))(t)
	}
	for range 300_000 { // a move of these takes several requests
		nodes.Check(t, ch.PublishWithContext(t.Context(), "", "forms.backlog", false, false, amqp.Publishing{Body: []byte("x")}))
	}
	runStories(t, c, "forms.mjs")
}
