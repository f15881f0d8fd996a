package openapi

import (
	"cmp"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/danielgtaylor/huma/v2"

	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

const (
	schemaPrefix = "#/components/schemas/"
	// inputSuffix ends the names of the schemas of requests, in which other fields are required than in responses.
	inputSuffix = "Input"
)

var (
	noneType    = reflect.TypeFor[httpjson.None]()
	binaryType  = reflect.TypeFor[httpjson.Binary]()
	placeholder = regexp.MustCompile(`\{(\w+)\}`)
	// packagePath matches the directories in the name of a generic type's argument.
	packagePath = regexp.MustCompile(`trine/internal/|\w+/`)
)

type builder struct {
	inputs, outputs huma.Registry
	changes         map[reflect.Type]bool // the bodies of changes
}

// Describe returns the OpenAPI 3.1 description of the routes.
func Describe(routes []httpjson.Route, release string) *huma.OpenAPI {
	b := builder{newRegistry(inputSuffix), newRegistry(""), map[reflect.Type]bool{}}
	api := &huma.OpenAPI{OpenAPI: "3.1.0",
		Info:     &huma.Info{Title: "Trine", Version: release, Description: "Times are in milliseconds since the Unix epoch."},
		Security: []map[string][]string{{"password": {}}, {"token": {}}},
		Components: &huma.Components{Schemas: b.outputs, SecuritySchemes: map[string]*huma.SecurityScheme{
			"password": {Type: "http", Scheme: "basic"}, "token": {Type: "http", Scheme: "bearer"}}},
	}
	for i := range routes {
		api.AddOperation(b.operation(&routes[i]))
	}
	for name, s := range b.outputs.Map() {
		s.AdditionalProperties = true // a later release can add fields
		allowNull(s, b.outputs.TypeFromRef(schemaPrefix+name))
	}
	for name, s := range b.inputs.Map() {
		s.Required = nil
		for _, f := range httpjson.Parameters(b.inputs.TypeFromRef(schemaPrefix+name), "json") {
			if f.Tag.Get("required") == "true" {
				s.Required = append(s.Required, httpjson.NameOf(f, "json"))
			}
			if f.Tag.Get("text") == "ok" {
				allowText(s.Properties[httpjson.NameOf(f, "json")])
			}
			if b.changes[b.inputs.TypeFromRef(schemaPrefix+name)] {
				refuseEmpty(s.Properties[httpjson.NameOf(f, "json")], f)
			}
		}
		b.outputs.Map()[name] = s
	}
	return api
}

// newRegistry returns a registry whose names begin with their package, such as HealthReport.
func newRegistry(suffix string) huma.Registry {
	return huma.NewMapRegistry(schemaPrefix, func(t reflect.Type, hint string) string {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Name() == "" {
			return hint + suffix
		}
		owner := strings.TrimPrefix(t.PkgPath(), "trine/internal/")
		if protocol, ok := strings.CutPrefix(owner, "protocol/"); ok { // the protocols have packages of the same name
			owner = strings.Split(protocol, "/")[0] + "." + path.Base(owner)
		} else {
			owner = path.Base(owner)
		}
		return identifier(owner+"."+packagePath.ReplaceAllString(t.Name(), "")) + suffix
	})
}

// identifier joins the words of a text in upper camel case.
func identifier(text string) (name string) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}

// allowNull adds null to the objects that encoding/json can write as that. Huma does so only for arrays and scalars.
func allowNull(s *huma.Schema, t reflect.Type) {
	for _, f := range httpjson.Parameters(t, "json") {
		name := httpjson.NameOf(f, "json")
		switch p := s.Properties[name]; {
		case p == nil || !slices.Contains(s.Required, name):
		case f.Type.Kind() == reflect.Map:
			p.Nullable = true
		case f.Type.Kind() == reflect.Pointer && p.Ref != "":
			s.Properties[name] = &huma.Schema{Description: p.Description, AnyOf: []*huma.Schema{{Ref: p.Ref}, {Type: "null"}}}
		}
	}
}

// allowText adds a string as an alternative to a reference to an object.
func allowText(s *huma.Schema) {
	s.AnyOf, s.Ref = []*huma.Schema{{Type: huma.TypeString, MinLength: new(1)}, {Ref: s.Ref}}, ""
}

func (b builder) operation(r *httpjson.Route) *huma.Operation {
	id := identifier(strings.ToLower(r.Pattern))
	op := &huma.Operation{Method: r.Method(), Path: r.Path(), OperationID: strings.ToLower(id[:1]) + id[1:], Summary: r.Summary,
		Description: "Requires " + string(r.Access) + ".", Parameters: b.parameters(r.Query),
		Responses: map[string]*huma.Response{
			"default":                       {Description: "An error.", Content: content(b.outputs, reflect.TypeFor[httpjson.Problem]())},
			strconv.Itoa(r.SuccessStatus()): {Description: "The result.", Content: content(b.outputs, r.Response)},
		}}
	for _, m := range placeholder.FindAllStringSubmatch(r.Path(), -1) {
		op.Parameters = append(op.Parameters, &huma.Param{Name: m[1], In: "path", Required: true,
			Schema: &huma.Schema{Type: huma.TypeString, MinLength: new(1)}})
	}
	if r.Body != noneType {
		op.RequestBody = &huma.RequestBody{Required: !r.OptionalBody, Content: content(b.inputs, r.Body)}
	}
	if !r.Changes {
		return op
	}
	b.changes[r.Body] = true
	op.Parameters = append(op.Parameters, b.parameters(reflect.TypeFor[httpjson.Planning]())...)
	plan := &huma.Response{Description: "The plan of a dry run.", Content: content(b.outputs, reflect.TypeFor[operation.Plan]())}
	if result := op.Responses["200"]; result != nil {
		media := plan.Content["application/json"]
		media.Schema = &huma.Schema{AnyOf: []*huma.Schema{result.Content["application/json"].Schema, media.Schema}}
		plan.Description = "The result, or the plan of a dry run."
	}
	op.Responses["200"] = plan
	return op
}

func (b builder) parameters(query reflect.Type) (all []*huma.Param) {
	for _, f := range httpjson.Parameters(query, "query") {
		if f.Tag.Get("hidden") == "true" {
			continue
		}
		s := huma.SchemaFromField(b.inputs, f, "")
		p := &huma.Param{Name: httpjson.NameOf(f, "query"), In: "query", Required: f.Tag.Get("required") == "true",
			Description: s.Description, Schema: s}
		s.Description, s.Nullable = "", false
		refuseEmpty(s, f)
		all = append(all, p)
	}
	return all
}

// refuseEmpty states the rule for empty text in the schema of a parameter, or of a field of a change.
func refuseEmpty(s *huma.Schema, f reflect.StructField) {
	if value := cmp.Or(s.Items, s); value.Type == huma.TypeString && value.Enum == nil && f.Tag.Get("empty") != "ok" {
		value.MinLength = new(1)
	}
}

func content(registry huma.Registry, t reflect.Type) map[string]*huma.MediaType {
	switch t {
	case noneType:
		return nil
	case binaryType:
		return map[string]*huma.MediaType{"*/*": {}}
	}
	s := registry.Schema(t, true, "Body")
	s.Nullable = false // a whole body is never null
	return map[string]*huma.MediaType{"application/json": {Schema: s}}
}
