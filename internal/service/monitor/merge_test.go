package monitor

import (
	"fmt"
	"slices"
	"testing"
)

func TestOnlyConnectionsOfTheSameClientAreMerged(t *testing.T) {
	connections := []*Client{
		{Protocol: "kafka", Name: "app", Address: "10.0.0.1:1", Node: 1, Since: 20, In: new(1.0)},
		{Protocol: "kafka", Name: "app", Address: "10.0.0.1:2", Node: 2, Since: 10, In: new(2.0), Blocked: true},
		{Protocol: "kafka", Name: "app", Address: "10.0.0.1:3", Node: 3, Since: 30},
		{Protocol: "kafka", Name: "app", Address: "10.0.0.1:4", User: "other"},
		{Protocol: "kafka", Name: "app", Address: "10.0.0.2:1"},
		{Protocol: "kafka", Address: "10.0.0.3:1"},
		{Protocol: "kafka", Address: "10.0.0.3:2"},
		{Protocol: "amqp", Name: "app", Address: "10.0.0.1:5"},
		{Protocol: "amqp", Name: "app", Address: "10.0.0.1:6"},
	}
	clients := MergeConnections(connections)
	if !slices.Equal(clients[1:], connections[3:]) {
		t.Errorf("got %d clients, want the last 6 connections unchanged after the merged one", len(clients))
	}
	c := clients[0]
	if got, want := fmt.Sprintln(c.Address, len(c.Connections), *c.In, c.Out, c.Since, c.Blocked), "10.0.0.1 3 3 <nil> 10 true\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if first := connections[0]; first.Connections != nil || *first.In != 1 {
		t.Errorf("the cached connection was modified: %+v", first)
	}
}
