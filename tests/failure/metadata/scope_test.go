//go:build full

package metadata

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// scope is a name, which a virtual host, a user or a topic can have. "NAME" stands for it in paths and bodies.
type scope struct {
	*site.Site
	name string
}

func (s scope) expand(text string) string { return strings.ReplaceAll(text, "NAME", s.name) }

// call sends a request such as "PUT vhosts/NAME {}" to a node.
func (s scope) call(node int, request string) error { return s.callAs("guest:guest", node, request) }

func (s scope) callAs(user string, node int, request string) error {
	parts := append(strings.SplitN(s.expand(request), " ", 3), "")
	return nodes.API(s.Hosts[node-1], parts[0], user, parts[1], parts[2], nil)
}

func (s scope) must(t *testing.T, requests ...string) {
	t.Helper()
	for _, request := range requests {
		nodes.Check(t, s.call(1, request))
	}
}

// describe returns the responses to GET requests, without the scope's name and with all lists sorted.
func (s scope) describe(paths ...string) string {
	var text strings.Builder
	for _, path := range paths {
		var response any
		if err := nodes.API(s.Hosts[0], "GET", "guest:guest", s.expand(path), nil, &response); err != nil {
			response = err.Error()
		}
		fmt.Fprintf(&text, "%s: %s\n", path, canonical(response))
	}
	return strings.ReplaceAll(text.String(), s.name, "NAME")
}

func canonical(value any) string {
	var parts []string
	switch v := value.(type) {
	case []any:
		for _, element := range v {
			parts = append(parts, canonical(element))
		}
	case map[string]any:
		for key, element := range v {
			parts = append(parts, key+":"+canonical(element))
		}
	default:
		encoded, _ := json.Marshal(v) // it was decoded from JSON
		return string(encoded)
	}
	slices.Sort(parts)
	return "[" + strings.Join(parts, " ") + "]"
}
