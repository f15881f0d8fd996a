package oauth

import (
	"net/url"
	"regexp"
	"strings"
)

// pattern matches a whole name. It is the list of the literal texts between its wildcards.
type pattern []literal

// literal is a text that is split at each occurrence of {vhost}, whose value is known only when matching.
type literal []string

func (l literal) in(vhost string) string { return strings.Join(l, vhost) }

var variableSyntax = regexp.MustCompile(`\{[^{}*/]+\}`)

// variablesIn returns the string claims that the scopes refer to as {NAME}.
func variablesIn(scopes []string, c claims) map[string]string {
	var variables map[string]string
	for _, scope := range scopes {
		for _, reference := range variableSyntax.FindAllString(scope, -1) {
			name := reference[1 : len(reference)-1]
			if value, ok := c[name].(string); ok {
				if variables == nil {
					variables = map[string]string{}
				}
				variables[name] = value
			}
		}
	}
	return variables
}

// parsePattern parses one part of a scope. It returns nil if the part is malformed or a variable has no usable value.
func parsePattern(text string, variables map[string]string) pattern {
	var p pattern
	for part := range strings.SplitSeq(text, "*") {
		l := parseLiteral(part, variables)
		if l == nil {
			return nil
		}
		p = append(p, l)
	}
	return p
}

// parseLiteral decodes percent escapes and substitutes variables. A variable's value is neither decoded nor searched
// for wildcards, because users can often choose their own claims.
func parseLiteral(text string, variables map[string]string) literal {
	l := literal{""}
	references := variableSyntax.FindAllString(text, -1)
	for i, encoded := range variableSyntax.Split(text, -1) {
		decoded, err := url.PathUnescape(encoded)
		if err != nil {
			return nil
		}
		l[len(l)-1] += decoded
		if i == len(references) {
			break
		}
		name := strings.Trim(references[i], "{}")
		switch value := variables[name]; {
		case name == "vhost":
			l = append(l, "")
		case value == "" || len(l[len(l)-1])+len(value) > nameBytesMax: // an empty value would turn {team}* into *
			return nil
		default:
			l[len(l)-1] += value
		}
	}
	return l
}

func (p pattern) match(name, vhost string) bool {
	rest, ok := strings.CutPrefix(name, p[0].in(vhost))
	if !ok || len(p) == 1 {
		return ok && rest == ""
	}
	for _, l := range p[1 : len(p)-1] {
		if _, rest, ok = strings.Cut(rest, l.in(vhost)); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, p[len(p)-1].in(vhost))
}

func (p pattern) matchesAll() bool { return len(p) > 1 && p.match("", "vhost") }
