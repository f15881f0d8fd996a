package monitor

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
)

// fieldsOf are the numbers by which objects are sorted and filtered; false: it is not known.
var fieldsOf = map[string]func(*Object) (float64, bool){
	"waiting":    func(o *Object) (float64, bool) { return number(o.Waiting) },
	"ready":      func(o *Object) (float64, bool) { return number(o.Waiting) }, // alias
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
	Protocol string `query:"protocol" enum:"amqp,kafka,rocketmq"`
	VHost    string `query:"vhost"`
	Kind     string `query:"kind" enum:"queue,stream,topic"`
	State    string `query:"state" enum:"ok,single,at_risk,unknown,down"`
	Name     string `query:"name" empty:"ok" doc:"words that the name contains, and comparisons such as ready>1000, consumers:0 or state:down"`
	Internal bool   `query:"internal" doc:"include internal topics"`
	Sort     string `query:"sort" doc:"a field, with the prefix - for descending order"`
	Paging
}

// Find returns a page of the matching objects that the viewer may see.
func Find(all []*Object, v *Viewer, q ObjectFilter) (*Page[*Object], error) {
	fits := filters(q)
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
	return Cut(q.Paging, found, total), nil
}

// filters gives what an object has to fit.
func filters(q ObjectFilter) (all []func(*Object) bool) {
	for field, want := range map[string]string{"protocol": q.Protocol, "vhost": q.VHost, "kind": q.Kind, "state": q.State} {
		if want != "" {
			all = append(all, func(o *Object) bool { return textsOf[field](o) == want })
		}
	}
	for word := range strings.FieldsSeq(q.Name) {
		all = append(all, filter(word))
	}
	return all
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
		return &core.Error{Op: "sort by", Name: by, Kind: core.Invalid, Detail: "unknown sort field (use " +
			strings.Join(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(texts)), maps.Keys(numbers)))), ", ") + ")"}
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
