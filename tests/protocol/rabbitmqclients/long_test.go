//go:build full

package rabbitmqclients

import (
	"testing"

	"trine/tests/support/nodes"
)

// protonClients need `tests/install --long`.
var protonClients = clients{
	"rabbitmq-amqp-python": func(t *testing.T, v vhost) {
		runProgram(t, v, nodes.Installed("proton/bin/python"), "-B", "python/amqp_scenarios.py")
	},
}

func TestOtherClientsOnOneNode(t *testing.T) {
	runClients(t, startTrine(t, 0, 1), otherClients, protonClients)
}

func TestProtonClientsThroughThreeNodes(t *testing.T) {
	runClients(t, startTrine(t, 1, 3), protonClients)
}

func TestJavaClientsSurviveNodeFailures(t *testing.T) {
	runJava(t, startTrine(t, 1, 3).createVhost(t, "failover"), "FailoverScenarios")
}
