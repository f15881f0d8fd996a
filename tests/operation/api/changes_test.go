//go:build full

package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"trine/internal/service/operation"
	"trine/tests/support/nodes"
)

// rabbitRoutes lists the routes of RabbitMQ's management API.
const rabbitRoutes = "../../../internal/protocol/rabbitmq/management/testdata/routes.txt"

// example is a valid request for a route that changes something.
type example struct {
	request string // the method, and the path below /api/ with its query
	body    string
	kind    exampleKind
}

type exampleKind int

const (
	visible   exampleKind = iota // its effect shows in the state
	invisible                    // its effect does not show in the state, or is too slow for it
	planned                      // it is only planned, because it would disturb the later examples
	absent                       // its object does not exist, so it is refused
)

func (e example) parts() (method, path string, query url.Values) {
	method, target, _ := strings.Cut(e.request, " ")
	path, text, _ := strings.Cut(target, "?")
	query, _ = url.ParseQuery(text)
	return method, path, query
}

func TestEveryChangeIsPlannedAndRefusesBadInput(t *testing.T) {
	c := startCluster(t, 3)
	populate(t, c)
	connectDevice(t, c)
	d := c.description(t)
	checkEveryRouteHasAnExample(t, d)
	for _, e := range examples {
		t.Run(e.request, func(t *testing.T) {
			before := c.state(t)
			sendBadInput(t, c, e, d)
			plan := requestPlan(t, c, e)
			if changed := before.diff(c.state(t)); len(changed) > 0 {
				t.Fatalf("a dry run or a refused request has changed: %q", changed)
			}
			if e.kind == visible || e.kind == invisible {
				apply(t, c, e, plan, before)
			}
		})
	}
}

// placeholder matches a variable part of a path in the OpenAPI description or in the list of RabbitMQ's routes.
var placeholder = regexp.MustCompile(`\{\w+\}|:\w+`)

func matches(pattern, method, path string) bool {
	return regexp.MustCompile("^" + placeholder.ReplaceAllString(pattern, "[^/]+") + "$").MatchString(method + " /api/" + path)
}

func checkEveryRouteHasAnExample(t *testing.T, d *description) {
	var patterns []string
	for path, methods := range d.Paths {
		for method, e := range methods {
			pattern := strings.ToUpper(method) + " " + path
			if e.changes() {
				patterns = append(patterns, pattern)
			} else if method != "get" && !slices.Contains(notAdministrative, pattern) {
				t.Errorf("%s has no plan", pattern)
			}
		}
	}
	for line := range strings.Lines(string(nodes.Must(os.ReadFile(rabbitRoutes))(t))) {
		line = strings.TrimSpace(line)
		if regexp.MustCompile(`^(PUT|POST|DELETE) [^|]*$`).MatchString(line) && !slices.Contains(notAdministrative, line) {
			patterns = append(patterns, line)
		}
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(examples, func(e example) bool { method, path, _ := e.parts(); return matches(pattern, method, path) }) {
			t.Errorf("%s has no example", pattern)
		}
	}
}

// sendBadInput sends the example with one mistake at a time, each of which must be refused.
func sendBadInput(t *testing.T, c cluster, e example, d *description) {
	method, path, query := e.parts()
	refused := func(query, body string) {
		t.Helper()
		if status, text := c.send(t, method, path+"?"+query, body); status/100 != 4 || status == 404 && e.kind != absent {
			t.Errorf("?%s with the body %s: got %d %s, want a refusal", query, body, status, text)
		}
	}
	with := func(name, value string) string {
		changed := maps.Clone(query)
		changed.Set(name, value)
		return changed.Encode()
	}
	for _, bad := range []string{with("dryrun", "true"), with("dry_run", ""), with("dry_run", "yes"), with("confirm", ""), with("confirm", "yes")} {
		refused(bad, e.body)
	}
	if e.body != "" {
		refused(query.Encode(), regexp.MustCompile(`("[\w-]+"):[^:]*$`).ReplaceAllString(e.body, `$1:`)+`[[[`)
	}
	for pattern, methods := range d.Paths {
		route, exists := methods[strings.ToLower(method)]
		if !exists || !matches(method+" "+pattern, method, path) {
			continue
		}
		for _, p := range route.Parameters {
			if value := cmp.Or(p.Schema.Items, p.Schema); p.In == "query" && (value.Type != "string" || value.MinLength > 0 || value.Enum != nil) {
				refused(with(p.Name, ""), e.body)
			}
		}
		if s := route.RequestBody.json(); s != nil {
			for _, body := range badBodies(t, cmp.Or(e.body, "{}"), d.resolve(s)) {
				refused(query.Encode(), body)
			}
		}
	}
	for _, body := range invalidValues[e.request] {
		refused(query.Encode(), body)
	}
}

// badBodies returns variants of a valid body whose last field is unknown, has the wrong type, or is empty.
func badBodies(t *testing.T, valid string, s *schema) (bodies []string) {
	withLast := func(name, value string) {
		var fields map[string]json.RawMessage
		check(t, json.Unmarshal([]byte(valid), &fields))
		delete(fields, name)
		others := strings.TrimSuffix(string(nodes.Must(json.Marshal(fields))(t)), "}")
		bodies = append(bodies, strings.Replace(fmt.Sprintf("%s,%q:%s}", others, name, value), "{,", "{", 1))
	}
	withLast("dryrun", "true")
	for name, field := range s.Properties {
		if field.Type != nil || field.Ref != "" || field.AnyOf != nil {
			withLast(name, "[[1]]")
		}
		if field.MinLength > 0 || field.Enum != nil {
			withLast(name, `""`)
		}
	}
	return bodies
}

// requestPlan returns the plan of an example, which both forms of a dry run must yield.
func requestPlan(t *testing.T, c cluster, e example) (plan operation.Plan) {
	method, path, query := e.parts()
	prefixed, _ := c.send(t, method, "trine/plan/"+path+"?"+query.Encode(), e.body)
	query.Set("dry_run", "true")
	status, text := c.send(t, method, path+"?"+query.Encode(), e.body)
	if e.kind == absent && status/100 == 4 && prefixed == status {
		return plan
	}
	if err := json.Unmarshal([]byte(text), &plan); err != nil || status != 200 || prefixed != 200 || plan.Changes == nil || e.kind == absent {
		t.Fatalf("dry run: got %d and %d %s", prefixed, status, text)
	}
	return plan
}

// apply confirms a plan, and compares the effect with it.
func apply(t *testing.T, c cluster, e example, plan operation.Plan, before state) {
	method, path, query := e.parts()
	query.Set("confirm", plan.Confirmation)
	if status, text := c.send(t, method, path+"?"+query.Encode(), e.body); status/100 != 2 {
		t.Fatalf("got %d %s for the plan %+v", status, text, plan)
	}
	if e.kind == visible {
		poll.Eventually(t, func() error { return compare(plan, before, c.state(t)) })
	}
}

func compare(plan operation.Plan, before, after state) error {
	changed := before.diff(after)
	replicas := 0
	for name, n := range after.replicas {
		replicas += max(0, before.replicas[name]-n)
	}
	uncounted := slices.ContainsFunc(plan.Changes, func(c operation.Change) bool { return c.Uncounted })
	deleted := max(0, before.messages-after.messages)
	problem := ""
	switch {
	case len(changed) == 0 || len(plan.Changes) == 0:
		problem = "the plan or the effect is empty"
	case deleted != plan.Messages && !uncounted:
		problem = fmt.Sprintf("%d messages were deleted", deleted)
	case replicas != plan.Replicas:
		problem = fmt.Sprintf("%d replicas were deleted", replicas)
	}
	for _, c := range plan.Changes {
		if !slices.ContainsFunc(changed, func(fact string) bool { return mentions(fact, c) }) {
			problem = "nothing shows the change " + c.Text
		}
	}
	for _, fact := range changed {
		if !slices.ContainsFunc(plan.Changes, func(c operation.Change) bool { return mentions(fact, c) }) {
			problem = "the plan lacks " + fact
		}
	}
	if problem != "" {
		return fmt.Errorf("%s\nplan: %+v\neffect: %q", problem, plan, changed)
	}
	return nil
}

// mentions reports whether a fact is about an object that a change names, as its subject or in quotes in its text.
func mentions(fact string, c operation.Change) bool {
	names := []string{c.Name, path.Base(c.Name), strings.Replace(c.Name, "=", `":"`, 1)} // the last is for a quota's entity
	for _, m := range regexp.MustCompile(`"([^"]+)"`).FindAllStringSubmatch(c.Text, -1) {
		names = append(names, m[1])
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(fact, name) })
}

// connectDevice leaves an MQTT session and a retained message.
func connectDevice(t *testing.T, c cluster) {
	c.run(t, "mosquitto_pub -h "+c.Hosts[0]+" -t doors -m open -q 1 --retain -i sensor --disable-clean-session")
}
