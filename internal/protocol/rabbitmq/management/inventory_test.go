package management

import (
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/operations"
	kinds "trine/internal/protocol/rabbitmq/route"
	"trine/tests/support/inventory"
)

func TestInventoriesAreOfTheAnnouncedRelease(t *testing.T) {
	s := newStage(t)
	release := "RabbitMQ " + s.get("version").(string)
	for _, path := range []string{"testdata/routes.txt", "testdata/settings.txt", "../amqp091/testdata/methods.txt",
		"../stream/testdata/commands.txt"} {
		text, err := os.ReadFile(path)
		s.must(err)
		if !strings.Contains(string(text), release) {
			t.Errorf("%s does not describe %s", path, release)
		}
	}
}

func TestEveryRouteOfRabbitMQIsServedOrListed(t *testing.T) {
	s := newStage(t)
	placeholder := regexp.MustCompile(`:\w+`)
	inventory.Check(t, "testdata/routes.txt", func(entry string) bool {
		method, path, _ := strings.Cut(entry, " ")
		c, err := parse(httptest.NewRequest(method, path, nil))
		if err != nil {
			t.Fatal(err)
		}
		found, _ := s.api.find(c)
		// A route that takes a fixed part of the path for a name does not count.
		return found != nil && "/api/"+found.path == placeholder.ReplaceAllString(path, "*")
	})
}

func TestEverySettingOfRabbitMQIsServedOrListed(t *testing.T) {
	accepted := map[string][]string{"apply-to": operations.PolicyTargets, "exchange-type": kinds.Names(), "vhost-limit": operations.VHostLimits,
		"user-limit": operations.UserLimits, "component": operations.Components}
	accepted["policy"], accepted["operator-policy"] = operations.PolicyKeys()
	accepted["queue-argument"], accepted["consumer-argument"] = declare.Arguments()

	// These arguments have no validation rule, so only their effects show that they are served.
	s := newStage(t, fronttest.Nodes(5))
	s.want(201, "PUT", "queues/%2F/q", object{"durable": true,
		"arguments": object{"x-queue-type": "quorum", "x-quorum-target-group-size": 5, "x-consumer-timeout": 77000}})
	_, err := s.dial().Consume("q", "", false, false, false, false, nil)
	s.must(err)
	policy := s.api.f.View().Queue("/", "q").Stream.Policy
	effective := map[string]bool{
		"queue-argument x-queue-type":               policy.Raft(),
		"queue-argument x-quorum-target-group-size": policy.Copies == 5,
		"queue-argument x-consumer-timeout":         s.api.f.Consumers()[0].TimeoutMs == 77000,
	}
	inventory.Check(t, "testdata/settings.txt", func(entry string) bool {
		kind, name, _ := strings.Cut(entry, " ")
		return effective[entry] || slices.Contains(accepted[kind], name)
	})
}
