package configimport

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// UnresolvedTable is the table of the output that lists unresolved settings. A node refuses a file that has it.
const UnresolvedTable = "unresolved"

// TOML returns the configuration file: each setting of the source as a comment, followed by Trine's settings.
func (r *Result) TOML(source string) []byte {
	var b []byte
	comment := func(text string) { b = fmt.Appendf(b, "# %s\n", escapeControls(text)) }
	comment("Imported from " + source + ". Values that may be secret are shown as " + hidden)
	listed := map[string]bool{}
	for _, l := range r.Lines {
		b = append(b, '\n')
		if l.Place == "" || l.Place == l.Name {
			comment(l.Name)
		} else {
			comment(fmt.Sprintf("%s: %s = %s", l.Place, l.Name, l.shownValue()))
		}
		switch {
		case l.Status == Unresolved && !listed[l.Name]:
			listed[l.Name] = true
			b = fmt.Appendf(b, "%s.%s = %s\n", UnresolvedTable, quote(l.Name), quote(l.Why))
		case l.Why != "":
			comment("  " + l.Why)
		}
		b = append(b, l.TOML()...)
	}
	return b
}

// TOML returns the settings that the line became.
func (l *Line) TOML() (b []byte) {
	for _, s := range l.Became {
		b = fmt.Appendf(b, "%s = %s\n", s.Key, s.Value)
	}
	return b
}

// String returns the line's location, name and explanation, without its value.
func (l *Line) String() string {
	if l.Place == "" || l.Place == l.Name {
		return l.Name + ": " + l.Why
	}
	return l.Place + ": " + l.Name + ": " + l.Why
}

const hidden = "..."

var (
	secretName = regexp.MustCompile(`(?i)pass|pwd|secret|jaas|cookie|credential|token|key$|\.key\.|psk|initAuthenticationUser`)
	plainValue = whole(`(?i)-?\d{1,12}(\.\d+)?|true|false|none|`)
)

// shownValue returns the value if it is known not to be a secret. A plugin may keep a secret under any name, so
// text is only shown for settings that were imported.
func (l *Line) shownValue() string {
	if !secretName.MatchString(l.key) && (l.Status == Imported || len(l.Became) > 0 || plainValue.MatchString(l.value)) {
		return l.value
	}
	return hidden
}

// quote returns s as a TOML string. Go's escapes, such as \x00, are not valid in TOML.
func quote(s string) string {
	return `"` + escapeControls(strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s)) + `"`
}

func escapeControls(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.IsControl(r) {
			fmt.Fprintf(&b, `\u%04X`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
