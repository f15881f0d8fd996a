package api

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

var update = flag.Bool("update", false, "rewrite the reference of the endpoints")

const referencePath = "../../../docs/reference/ENDPOINTS.md"

const referenceIntroduction = `# HTTP endpoints

This page is generated from the OpenAPI description, which each node serves at ` + "`/api/trine/v1/openapi.json`" + `. That also has the schema of each response.
[HTTP API](API.md) explains the conventions, the [plans](API.md#plans) of changes, and the fields of the responses. Paths are relative to ` + "`/api/trine/v1`" + `.
`

func TestReferenceMatchesTheDescription(t *testing.T) {
	d := startCluster(t, 1).description(t)
	var page strings.Builder
	page.WriteString(referenceIntroduction)
	for _, path := range slices.Sorted(maps.Keys(d.Paths)) {
		for _, method := range []string{"get", "post", "put", "patch", "delete"} {
			if e, exists := d.Paths[path][method]; exists {
				fmt.Fprintf(&page, "\n## %s %s\n", strings.ToUpper(method), strings.TrimPrefix(path, "/api/trine/v1"))
				d.writeEndpoint(&page, &e)
			}
		}
	}
	if *update {
		check(t, os.WriteFile(referencePath, []byte(page.String()), 0o644))
	}
	if stored := nodes.Must(os.ReadFile(referencePath))(t); string(stored) != page.String() {
		t.Error("ENDPOINTS.md is outdated; run go test ./tests/operation/api -run Reference -update")
	}
}

func (d *description) writeEndpoint(page *strings.Builder, e *endpoint) {
	success := slices.Max(slices.DeleteFunc(slices.Collect(maps.Keys(e.Responses)), func(s string) bool { return s == "default" }))
	fmt.Fprintf(page, "%s. %s The status of a success is %s.", e.Summary, e.Description, success)
	if e.changes() {
		page.WriteString(" It accepts `dry_run` and `confirm`.")
	}
	page.WriteString("\n")
	var rows []string
	row := func(name, place string, required bool, s *schema, text string) {
		if values := cmp.Or(s.Items, s).Enum; values != nil {
			text = strings.TrimSuffix("`"+strings.Join(values, "`, `")+"`; "+text, "; ")
		}
		kind := d.typeName(s)
		if required {
			kind += ", required"
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, place, kind, strings.NewReplacer("*", `\*`, "|", `\|`).Replace(text)))
	}
	for _, p := range e.Parameters {
		if p.In == "query" && (!e.changes() || p.Name != "dry_run" && p.Name != "confirm") {
			row(p.Name, "query", p.Required, p.Schema, p.Description)
		}
	}
	if body := e.RequestBody.json(); body != nil {
		body = d.resolve(body)
		for _, name := range slices.Sorted(maps.Keys(body.Properties)) {
			row(name, "body", slices.Contains(body.Required, name), body.Properties[name], body.Properties[name].Description)
		}
	}
	if len(rows) > 0 {
		page.WriteString("\n| Name | In | Type | Meaning |\n|---|---|---|---|\n" + strings.Join(rows, ""))
	}
}

func (d *description) typeName(s *schema) string {
	s = d.resolve(s)
	if s.Items != nil {
		return "list of " + d.typeName(s.Items) + "s"
	}
	if len(s.AnyOf) == 2 {
		return d.typeName(s.AnyOf[0]) + " or " + d.typeName(s.AnyOf[1])
	}
	if alternatives, ok := s.Type.([]any); ok { // the second one is null
		return fmt.Sprint(alternatives[0])
	}
	return fmt.Sprint(cmp.Or(s.Type, any("value")))
}
