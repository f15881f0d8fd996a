package monitor

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// fieldsOf are the numbers by which objects are sorted and filtered; false: it is not known.
var fieldsOf = map[string]func(*Object) (float64, bool){
	"waiting":    func(o *Object) (float64, bool) { return number(o.Waiting) },
	"backlog":    func(o *Object) (float64, bool) { return number(o.Backlog) },
	"ready":      func(o *Object) (float64, bool) { return number(o.Backlog) }, // alias
	"unacked":    func(o *Object) (float64, bool) { return number(o.Unacked) },
	"stored":     func(o *Object) (float64, bool) { return number(o.Stored) },
	"bytes":      func(o *Object) (float64, bool) { return number(o.Bytes) },
	"in":         func(o *Object) (float64, bool) { return number(o.In) },
	"out":        func(o *Object) (float64, bool) { return number(o.Out) },
	"change":     func(o *Object) (float64, bool) { return number(o.Change) },
	"consumers":  func(o *Object) (float64, bool) { return number(o.Consumers) },
	"groups":     func(o *Object) (float64, bool) { return number(o.Groups) },
	"partitions": func(o *Object) (float64, bool) { return number(&o.Partitions) },
	"promise":    func(o *Object) (float64, bool) { return float64(10*o.Promise.rank() - o.Promise.Survives), true }, // the worst is most
	"survives":   func(o *Object) (float64, bool) { return number(&o.Promise.Survives) },
}

// textsOf are the words, likewise.
var textsOf = map[string]func(*Object) string{
	"name":     func(o *Object) string { return o.Name },
	"protocol": func(o *Object) string { return string(o.Protocol) },
	"vhost":    func(o *Object) string { return o.VHost },
	"kind":     func(o *Object) string { return o.Kind },
	"type":     func(o *Object) string { return o.Type },
	"state":    func(o *Object) string { return o.Promise.State },
}

func number[N int | int64 | float64](n *N) (float64, bool) {
	if n == nil {
		return 0, false
	}
	return float64(*n), true
}

// ObjectFilter selects and sorts queues and topics.
type ObjectFilter struct {
	Protocol string `query:"protocol" enum:"amqp,kafka,rocketmq" protocols:"true"`
	VHost    string `query:"vhost"`
	Kind     string `query:"kind" enum:"queue,stream,topic"`
	State    string `query:"state" enum:"ok,single,at_risk,unknown,down"`
	Name     string `query:"name" empty:"ok" doc:"words that the name contains, and comparisons such as backlog>1000, consumers:0 or state:down"`
	Internal bool   `query:"internal" doc:"include internal topics"`
	Shared   bool   `query:"shared" doc:"also list shared topics under their names in the other protocols"`
	Sort     string `query:"sort" doc:"a field, with the prefix - for descending order"`
	Paging
}

// Find returns a page of the matching objects that the viewer may see.
func Find(all []*Object, v *Viewer, q ObjectFilter) (*Page[*Object], error) {
	fits, problem := filters(q)
	var found []*Object
	total := 0
	for _, o := range all {
		if o.Internal && !q.Internal || !v.Sees(o.Protocol, o.VHost, o.Name) {
			continue
		}
		total++
		if !slices.ContainsFunc(fits, func(fits func(*Object) bool) bool { return !fits(o) }) {
			found = append(found, o)
		}
	}
	if err := sortBy(found, q.Sort, textsOf, fieldsOf); err != nil {
		return nil, err
	}
	page := Cut(q.Paging, found, total)
	if len(found) == 0 { // otherwise, the word is a part of a name
		page.FilterError = problem
	}
	return page, nil
}

// filters returns the conditions for an object. problem describes the first malformed comparison.
func filters(q ObjectFilter) (all []func(*Object) bool, problem string) {
	for field, want := range map[string]string{"protocol": q.Protocol, "vhost": q.VHost, "kind": q.Kind, "state": q.State} {
		if want != "" {
			all = append(all, func(o *Object) bool { return textsOf[field](o) == want })
		}
	}
	for word := range strings.FieldsSeq(q.Name) {
		all, problem = append(all, filter(word)), cmp.Or(problem, checkComparison(word))
	}
	return all, problem
}

// operator splits anything that may have been meant as a comparison.
var operator = regexp.MustCompile(`^([^:<>=!]*)([:<>=!]+)(.*)$`)

// valuesOf lists the values of the fields that have only a few.
var valuesOf = map[string][]string{"state": {ok, single, unknown, atRisk, down}, "kind": {"queue", "stream", "topic"}}

// checkComparison returns why a word with an operator is not a valid comparison, or "".
func checkComparison(word string) string {
	m := operator.FindStringSubmatch(word)
	if m == nil {
		return ""
	}
	field, op, value := m[1], m[2], m[3]
	_, notNumber := strconv.ParseFloat(value, 64)
	values := valuesOf[field]
	if field == "protocol" {
		values = interop.Names()
	}
	var why string
	switch {
	case field == "" || value == "":
		why = "write a comparison without spaces, as in backlog>1000"
	case fieldsOf[field] == nil && textsOf[field] == nil:
		why = fmt.Sprintf("unknown field %q (use %s)", field, fieldNames(textsOf, fieldsOf))
	case textsOf[field] != nil && op != ":":
		why = fmt.Sprintf("use %s:%s", field, value)
	case !slices.Contains([]string{":", "<", "<=", ">", ">="}, op):
		why = fmt.Sprintf("unknown operator %q (use :, <, <=, > or >=)", op)
	case fieldsOf[field] != nil && notNumber != nil:
		why = fmt.Sprintf("%q is not a number", value)
	case values != nil && !slices.Contains(values, strings.ToLower(value)):
		why = fmt.Sprintf("unknown %s %q (use %s)", field, value, strings.Join(values, ", "))
	default:
		return ""
	}
	return fmt.Sprintf("invalid filter \"%s\": %s", word, why)
}

func fieldNames[T, N any](texts map[string]T, numbers map[string]N) string {
	return strings.Join(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(texts)), maps.Keys(numbers)))), ", ")
}

// comparison is a word that compares a field.
var comparison = regexp.MustCompile(`^([a-z]+)(:|<=|>=|<|>)(.+)$`)

func filter(word string) func(*Object) bool {
	if m := comparison.FindStringSubmatch(word); m != nil {
		if of := textsOf[m[1]]; of != nil && m[2] == ":" {
			return func(o *Object) bool { return strings.EqualFold(of(o), m[3]) }
		}
		if of := fieldsOf[m[1]]; of != nil {
			if than, err := strconv.ParseFloat(m[3], 64); err == nil {
				return func(o *Object) bool { n, known := of(o); return known && holds(n, m[2], than) }
			}
		}
	}
	word = strings.ToLower(word)
	return func(o *Object) bool { return strings.Contains(strings.ToLower(o.Name), word) }
}

func holds(n float64, op string, than float64) bool {
	switch op {
	case "<":
		return n < than
	case "<=":
		return n <= than
	case ">":
		return n > than
	case ">=":
		return n >= than
	}
	return n == than
}

// sortBy sorts by a field, with - before it the greatest first. What is not known comes last.
func sortBy[T any](os []*T, by string, texts map[string]func(*T) string, numbers map[string]func(*T) (float64, bool)) error {
	if by == "" {
		return nil
	}
	field, falls := strings.CutPrefix(by, "-")
	sign := 1
	if falls {
		sign = -1
	}
	if of := texts[field]; of != nil {
		slices.SortStableFunc(os, func(a, b *T) int { return sign * cmp.Compare(of(a), of(b)) })
		return nil
	}
	of := numbers[field]
	if of == nil {
		return &core.Error{Op: "sort by", Name: by, Kind: core.Invalid, Detail: "unknown sort field (use " + fieldNames(texts, numbers) + ")"}
	}
	type keyed struct {
		o   *T
		key float64 // less is earlier
		at  int
	}
	keys := make([]keyed, len(os))
	for i, o := range os {
		keys[i] = keyed{o, math.Inf(1), i}
		if n, known := of(o); known {
			keys[i].key = float64(sign) * n
		}
	}
	slices.SortFunc(keys, func(a, b keyed) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.at, b.at)) })
	for i := range keys {
		os[i] = keys[i].o
	}
	return nil
}
