//go:build full

package amqp10conformance

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// value is an AMQP value. The client has its own codec, so that a fault in Trine's codec cannot cancel itself out.
type value struct {
	kind  string  // an AMQP type, a name in composites or wrappers, "word" or "number"; empty for null
	text  string  // of a scalar
	items []value // elements, fields, or alternating keys and values
}

func str(s string) value              { return value{kind: "string", text: s} }
func number(n uint32) value           { return value{kind: "uint", text: fmt.Sprint(n)} }
func (v value) null() bool            { return v.kind == "" }
func (v value) isTrue() bool          { return v.text == "true" }
func (v value) uint() uint32          { n, _ := strconv.ParseUint(v.text, 10, 32); return uint32(n) }
func (v value) get(name string) value { return v.fields()[name] }

// fields returns the fields of a composite, or the entries of a map.
func (v value) fields() map[string]value {
	all := map[string]value{}
	for i, item := range v.items {
		if c, ok := composites[v.kind]; ok && i < len(c.fields) {
			all[c.fields[i].name] = item
		} else if v.kind == "map" && i%2 == 1 {
			all[v.items[i-1].text] = item
		}
	}
	return all
}

// with returns a copy of a composite in which some fields are replaced.
func (v value) with(fields map[string]value) value {
	c := composites[v.kind]
	items := make([]value, max(len(c.fields), len(v.items)))
	copy(items, v.items)
	for name, item := range fields {
		i := slices.IndexFunc(c.fields, func(f field) bool { return f.name == name })
		if i < 0 {
			panic(fmt.Sprintf("%s has no field %q", v.kind, name))
		}
		if item.kind == "number" {
			item.kind = c.fields[i].numberType
		}
		items[i] = item
	}
	return value{kind: v.kind, items: items}
}

func (v value) without(names ...string) value {
	fields := map[string]value{}
	for _, name := range names {
		fields[name] = value{}
	}
	return v.with(fields)
}

type field struct{ name, numberType, defaultValue string }

type composite struct {
	code   uint64
	fields []field
}

// define takes fields of the form NAME[/TYPE][=DEFAULT]. TYPE is that of a plain number, and defaults to uint.
func define(code uint64, fields string) composite {
	c := composite{code: code}
	for _, s := range strings.Fields(fields) {
		s, defaultValue, _ := strings.Cut(s, "=")
		name, numberType, typed := strings.Cut(s, "/")
		if !typed {
			numberType = "uint"
		}
		c.fields = append(c.fields, field{name, numberType, defaultValue})
	}
	return c
}

const terminus = "address durable=0 expiry-policy=:session-end timeout=0 dynamic=false dynamic-node-properties "

var composites = map[string]composite{
	"open": define(0x10, "container-id hostname max-frame-size channel-max/ushort idle-time-out outgoing-locales "+
		"incoming-locales offered-capabilities desired-capabilities properties"),
	"begin": define(0x11, "remote-channel/ushort next-outgoing-id incoming-window outgoing-window handle-max "+
		"offered-capabilities desired-capabilities properties"),
	"attach": define(0x12, "name handle role snd-settle-mode/ubyte=2 rcv-settle-mode/ubyte=0 source target unsettled "+
		"incomplete-unsettled=false initial-delivery-count max-message-size/ulong=0 offered-capabilities "+
		"desired-capabilities properties"),
	"flow": define(0x13, "next-incoming-id incoming-window next-outgoing-id outgoing-window handle delivery-count "+
		"link-credit available drain=false echo=false properties"),
	"transfer": define(0x14, "handle delivery-id delivery-tag message-format settled more rcv-settle-mode/ubyte state "+
		"resume aborted batchable"),
	"disposition": define(0x15, "role first last settled state batchable"),
	"detach":      define(0x16, "handle closed=false error"),
	"end":         define(0x17, "error"),
	"close":       define(0x18, "error"),
	"error":       define(0x1d, "condition description info"),
	"received":    define(0x23, "section-number section-offset/ulong"),
	"accepted":    define(0x24, ""),
	"rejected":    define(0x25, "error"),
	"released":    define(0x26, ""),
	"modified":    define(0x27, "delivery-failed=false undeliverable-here=false message-annotations"),
	"source":      define(0x28, terminus+"distribution-mode filter default-outcome outcomes capabilities"),
	"target":      define(0x29, terminus+"capabilities"),
	"coordinator": define(0x30, "capabilities"),

	"delete-on-close": define(0x2b, ""),
	"sasl-mechanisms": define(0x40, "mechanisms"),
	"sasl-init":       define(0x41, "mechanism initial-response hostname"),
	"sasl-outcome":    define(0x44, "code/ubyte additional-data"),

	"header": define(0x70, "durable=false priority/ubyte=4 ttl first-acquirer=false delivery-count=0"),
	"properties": define(0x73, "message-id/long user-id to subject reply-to correlation-id/long content-type "+
		"content-encoding absolute-expiry-time/timestamp creation-time/timestamp group-id group-sequence "+
		"reply-to-group-id"),
}

// wrappers are the message sections that describe a single value.
var wrappers = map[string]uint64{"delivery-annotations": 0x71, "annotations": 0x72, "application": 0x74,
	"data": 0x75, "sequence": 0x76, "value": 0x77, "footer": 0x78}

var (
	plainWord  = regexp.MustCompile(`^[a-zA-Z][-\w:.]*$`)
	tokenForms = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|` + "`[^`]*`" + `|[-\w:.+]+[({]?|\S`)
)

// parser reads the notation that doc.go describes. It panics on a syntax error.
type parser struct{ tokens []string }

// arguments is a sequence of values, some of which have the form NAME=VALUE.
type arguments struct {
	positional []value
	named      map[string]value
}

func parseArguments(format string, values ...any) arguments {
	p := parser{append(tokenForms.FindAllString(fmt.Sprintf(format, values...), -1), "")}
	return p.arguments("")
}

func parse(format string, values ...any) value {
	return parseArguments(format, values...).positional[0]
}

func (p *parser) accept(token string) bool {
	if p.tokens[0] != token {
		return false
	}
	p.tokens = p.tokens[1:]
	return true
}

func (p *parser) arguments(end string) arguments {
	a := arguments{named: map[string]value{}}
	for !p.accept(end) {
		if v := p.value(); p.accept("=") {
			a.named[v.text] = p.value()
		} else {
			a.positional = append(a.positional, v)
		}
	}
	return a
}

func (p *parser) value() value {
	token := p.tokens[0]
	p.tokens = p.tokens[1:]
	switch last := len(token) - 1; {
	case token == "null":
		return value{}
	case token == "true" || token == "false":
		return value{kind: "boolean", text: token}
	case token == "[":
		return value{kind: "list", items: p.arguments("]").positional}
	case token == "{":
		return p.entries()
	case token[0] == '"' || token[0] == '`':
		return str(must(strconv.Unquote(token)))
	case token[0] == ':':
		return value{kind: "symbol", text: token[1:]}
	case token[last] == '{':
		return value{kind: token[:last], items: []value{p.entries()}}
	case token[last] == '(':
		return construct(token[:last], p.arguments(")"))
	case plainWord.MatchString(token):
		return value{kind: "word", text: token}
	}
	return value{kind: "number", text: token}
}

func (p *parser) entries() value {
	m := value{kind: "map"}
	for !p.accept("}") {
		key := p.value()
		if key.kind == "word" {
			key.kind = "string"
		}
		if !p.accept("=") {
			panic("missing = after " + key.String())
		}
		m.items = append(m.items, key, p.value())
	}
	return m
}

func construct(name string, a arguments) value {
	_, isComposite := composites[name]
	switch {
	case isComposite:
		return value{kind: name}.with(a.named)
	case name == "repeat":
		return str(strings.Repeat(a.positional[0].text, int(a.positional[1].uint())))
	case name == "data":
		return value{kind: name, items: []value{{kind: "binary", text: a.positional[0].text}}}
	case name == "array" || name == "described" || wrappers[name] != 0:
		return value{kind: name, items: a.positional}
	}
	return value{kind: name, text: a.positional[0].text}
}

// String returns the notation of v. It sorts maps, omits fields that have their default, and shortens long text.
func (v value) String() string {
	switch v.kind {
	case "":
		return "null"
	case "boolean", "word", "number", "long":
		return v.text
	case "string":
		return quote(v.text)
	case "symbol":
		if plainWord.MatchString(v.text) {
			return ":" + v.text
		}
		fallthrough
	case "binary", "uuid", "decimal32", "decimal64", "decimal128":
		return v.kind + "(" + quote(v.text) + ")"
	case "data":
		return "data(" + quote(v.items[0].text) + ")"
	case "list":
		return "[" + join(v.items) + "]"
	case "map":
		return formatMap(v)
	case "delivery-annotations", "annotations", "application", "footer":
		return v.kind + v.items[0].String()
	}
	if c, ok := composites[v.kind]; ok {
		return v.kind + "(" + formatFields(c, v) + ")"
	}
	return v.kind + "(" + v.text + join(v.items) + ")"
}

func quote(s string) string {
	if len(s) > 240 {
		return fmt.Sprintf("%q...%d", s[:24], len(s))
	}
	return strconv.Quote(s)
}

func join(values []value) string {
	var all []string
	for _, v := range values {
		all = append(all, v.String())
	}
	return strings.Join(all, " ")
}

func formatMap(m value) string {
	var all []string
	for entry := range slices.Chunk(m.items, 2) {
		key := entry[0].String()
		if entry[0].kind == "string" && plainWord.MatchString(entry[0].text) {
			key = entry[0].text
		}
		all = append(all, key+"="+entry[1].String())
	}
	slices.Sort(all)
	return "{" + strings.Join(all, " ") + "}"
}

func formatFields(c composite, v value) string {
	var all []string
	for _, f := range c.fields {
		item := v.get(f.name)
		s := item.String()
		if item.kind == f.numberType {
			s = item.text
		}
		if !item.null() && s != f.defaultValue {
			all = append(all, f.name+"="+s)
		}
	}
	return strings.Join(all, " ")
}

// must panics if err is not nil. The scenario runner turns a panic into a test failure.
func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
