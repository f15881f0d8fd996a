//go:build full

package oauth

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

// testOwnership checks that a local user and a token with the same name see and close only their own connections.
func testOwnership(t *testing.T, c *nodes.Cluster, p *provider.Provider) {
	check(t, c.API(http.MethodPut, "guest:guest", "users/ann", `{"password":"secret","tags":"management"}`, nil))
	check(t, c.API(http.MethodPut, "guest:guest", "permissions/%2F/ann", `{"configure":"","write":"","read":".*"}`, nil))
	token := p.Sign(map[string]any{"sub": "ann", "scope": "rabbitmq.read:*/* rabbitmq.tag:management"})
	connect := func(password string) *amqp091.Connection {
		connection, err := amqp091.Dial("amqp://ann:" + password + "@" + c.Hosts[1])
		check(t, err)
		t.Cleanup(func() { _ = connection.Close() })
		return connection
	}
	connections := map[bool]*amqp091.Connection{false: connect("secret"), true: connect(token)}

	for withToken, own := range connections {
		call := func(method, path string, answer any) int {
			request, err := http.NewRequest(method, "http://"+c.Hosts[0]+":15672/api/"+path, nil)
			check(t, err)
			if request.SetBasicAuth("ann", "secret"); withToken {
				request.Header.Set("Authorization", "Bearer "+token)
			}
			response, err := http.DefaultClient.Do(request)
			check(t, err)
			defer response.Body.Close()
			if answer != nil {
				check(t, json.NewDecoder(response.Body).Decode(answer))
			}
			return response.StatusCode
		}
		name := func(c *amqp091.Connection) string { return fmt.Sprintf("%s -> %s", c.LocalAddr(), c.RemoteAddr()) }
		eventually(t, func() error {
			var listed []struct{ Name string }
			var clients struct{ Items []struct{ Address string } }
			call(http.MethodGet, "connections", &listed)
			call(http.MethodGet, "trine/v1/clients", &clients)
			if len(listed) != 1 || listed[0].Name != name(own) || len(clients.Items) != 1 || clients.Items[0].Address != own.LocalAddr().String() {
				return fmt.Errorf("with token: %v: got %v and %v, want only %s", withToken, listed, clients, name(own))
			}
			return nil
		})
		if status := call(http.MethodDelete, "connections/"+url.PathEscape(name(connections[!withToken])), nil); status < 400 {
			t.Errorf("with token: %v: closing the other's connection returned status %d", withToken, status)
		}
	}
}
