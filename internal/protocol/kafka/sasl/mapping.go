package sasl

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// MappingRules is the name of the broker setting that ParseMapping parses.
const MappingRules = "ssl.principal.mapping.rules"

// Mapping derives a principal's name from the subject of a client certificate, as Kafka's SslPrincipalMapper does.
type Mapping struct {
	text  string
	rules []mappingRule
}

// mappingRule is a RULE, or DEFAULT if whole is nil.
type mappingRule struct {
	whole *regexp.Regexp // matches an entire subject

	// first finds the first match in a subject. next finds the first one after the first character, which serves as
	// the context for ^ and \b. Both have the match as group 1, followed by the rule's own groups.
	first, next *regexp.Regexp

	template string // the replacement, for Regexp.ExpandString
	letters  string // L, U or empty
}

// ruleSyntax matches the first rule of a list, with its separator.
var ruleSyntax = regexp.MustCompile(`^(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)

// ParseMapping parses a value of ssl.principal.mapping.rules. It rejects the patterns that package regexp would match
// differently from Java, and the replacements for which Kafka fails at each login.
func ParseMapping(text string) (*Mapping, error) {
	const separators = ", \t\r\n"
	m := &Mapping{text: text}
	for rest := strings.TrimLeft(text, separators); rest != ""; {
		parts := ruleSyntax.FindStringSubmatch(rest)
		if parts == nil {
			return nil, fmt.Errorf("invalid %s: expected DEFAULT or RULE:PATTERN/REPLACEMENT/[LU] at %#q", MappingRules, rest)
		}
		var rule mappingRule
		if parts[1] == "" {
			if err := rule.compile(parts[2], parts[3], parts[4]); err != nil {
				return nil, fmt.Errorf("invalid %s: rule %d: %w", MappingRules, len(m.rules)+1, err)
			}
		}
		m.rules, rest = append(m.rules, rule), strings.TrimLeft(rest[len(parts[0]):], separators)
	}
	if len(m.rules) == 0 {
		return nil, fmt.Errorf("invalid %s: at least one rule is required", MappingRules)
	}
	return m, nil
}

// String returns the rules as they were specified. For a nil Mapping, it returns Kafka's default.
func (m *Mapping) String() string {
	if m == nil {
		return "DEFAULT"
	}
	return m.text
}

// Name applies the first rule that matches a subject.
func (m *Mapping) Name(subject string) (string, error) {
	// Java's patterns treat these characters as the end of a line, so a rule could match more here than in Kafka.
	if strings.ContainsAny(subject, "\n\r\u0085\u2028\u2029") {
		return "", fmt.Errorf("certificate subject %q contains a line break", subject)
	}
	for _, rule := range m.rules {
		switch {
		case rule.whole == nil:
			return subject, nil
		case !rule.whole.MatchString(subject):
			continue
		}
		name := rule.apply(subject)
		if name == "" { // this is the name of anonymous clients
			return "", fmt.Errorf("%s maps certificate subject %q to an empty name", MappingRules, subject)
		}
		return name, nil
	}
	return "", fmt.Errorf("no rule in %s matches certificate subject %q", MappingRules, subject)
}

// ambiguousSyntax matches a pattern that has the flag U, or a character class that contains && or another class. Java
// and package regexp both accept these, with different meanings.
var ambiguousSyntax = regexp.MustCompile(
	`^(?:\\.|[^\\\[]|\[\^?\]?(?:\\.|[^\\\[\]])*\])*?(?:\(\?[a-z-]*U|\[\^?\]?(?:\\.|[^\\\[\]])*?(?:\[|&&))`)

func (r *mappingRule) compile(pattern, replacement, letters string) error {
	plain, err := regexp.Compile(pattern)
	if err != nil {
		return fmt.Errorf("%w (patterns use RE2 syntax, without lookarounds, backreferences or possessive quantifiers)", err)
	}
	if ambiguousSyntax.MatchString(pattern) {
		return fmt.Errorf("pattern %#q: nested character classes, && in a class and the flag U are not supported", pattern)
	}
	var errs [4]error
	r.whole, errs[0] = regexp.Compile(`\A(?:` + pattern + `)\z`)
	r.first, errs[1] = regexp.Compile(`(` + pattern + `)`)
	r.next, errs[2] = regexp.Compile(`\A(?s:..*?)(` + pattern + `)`)
	r.template, errs[3] = convertReplacement(replacement, plain)
	r.letters = letters
	return errors.Join(errs[:]...)
}

// apply replaces every match in the subject. Unlike Regexp.ReplaceAllString, Java also replaces an empty match that
// directly follows another match.
func (r *mappingRule) apply(subject string) string {
	var name []byte
	copied := 0
	for from := 0; from <= len(subject); {
		re, offset := r.first, 0
		if from > 0 {
			_, width := utf8.DecodeLastRuneInString(subject[:from])
			re, offset = r.next, from-width
		}
		match := re.FindStringSubmatchIndex(subject[offset:])
		if match == nil {
			break
		}
		start, end := offset+match[2], offset+match[3]
		name = re.ExpandString(append(name, subject[copied:start]...), r.template, subject[offset:], match)
		copied, from = end, end
		if start == end {
			_, width := utf8.DecodeRuneInString(subject[end:])
			from += max(width, 1)
		}
	}
	name = append(name, subject[copied:]...)
	switch r.letters {
	case "L": // strings.ToLower would map a dotted İ to i, and so give two subjects the same name
		name = cases.Lower(language.English).Bytes(name)
	case "U":
		name = cases.Upper(language.English).Bytes(name)
	}
	return string(name)
}

// replacementPart matches an escaped character, a reference to a group, or a single $ in a Java replacement.
var replacementPart = regexp.MustCompile(`\\.|\$\d+|\$\{\w+\}|\$`)

// convertReplacement converts a Java replacement for a pattern to the template of a mappingRule.
func convertReplacement(replacement string, pattern *regexp.Regexp) (template string, err error) {
	groups := pattern.NumSubexp()
	template = replacementPart.ReplaceAllStringFunc(replacement, func(part string) string {
		switch {
		case part[0] == '\\':
			return strings.ReplaceAll(part[1:], "$", "$$")
		case part == "$":
			err = fmt.Errorf(`replacement %#q: $ must be followed by a group, or written as \$`, replacement)
			return ""
		case part[1] == '{':
			if i := pattern.SubexpIndex(part[2 : len(part)-1]); i >= 0 {
				return fmt.Sprintf("${%d}", i+1)
			}
		default:
			// The reference has as many digits as still name a group. The remaining digits are text.
			for end := len(part); end > 1; end-- {
				if i, err := strconv.Atoi(part[1:end]); err == nil && i <= groups {
					return fmt.Sprintf("${%d}%s", i+1, part[end:])
				}
			}
			if groups > 0 { // Kafka keeps the reference as text
				return "$" + part
			}
		}
		err = fmt.Errorf("replacement %#q: the pattern has no group %s", replacement, part)
		return ""
	})
	return template, err
}
