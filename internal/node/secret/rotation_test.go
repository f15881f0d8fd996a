package secret

import (
	"crypto/tls"
	"slices"
	"testing"
)

func TestNodesConnectOnlyIfTheyShareASecret(t *testing.T) {
	const previous, current, other = "the previous secret", "the current secret", "an unrelated secret"
	type node struct {
		secrets        []string
		server, client *tls.Config
	}
	var nodes []node
	for _, text := range []string{previous, current, other} {
		server, client := TLS(text)
		nodes = append(nodes, node{[]string{text}, server, client})
	}
	for _, secrets := range [][]string{{current, previous}, {previous, current}} { // the second undoes a rotation
		server, client := RotatingTLS(secrets[0], secrets[1])
		nodes = append(nodes, node{secrets, server, client})
	}
	for _, a := range nodes {
		for _, b := range nodes {
			want := slices.ContainsFunc(a.secrets, func(s string) bool { return slices.Contains(b.secrets, s) })
			_, clientErr := meet(t, a.server, b.client)
			trusting := b.client.Clone()
			trusting.VerifyConnection = nil
			serverErr, _ := meet(t, a.server, trusting)
			if (clientErr == nil) != want || (serverErr == nil) != want {
				t.Errorf("server with %q: %v; client with %q: %v; want a connection: %v", a.secrets, serverErr, b.secrets, clientErr, want)
			}
		}
	}
}
