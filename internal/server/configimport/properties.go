package configimport

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/magiconair/properties"

	"trine/internal/util/textfile"
)

// propertiesSyntax is for textfile.Check. A line that continues another one is not a comment.
var propertiesSyntax = regexp.MustCompile(`(?m)\\(?s:.)[ \t\f]*[#!]?|^[ \t\f]*([#!][^\r\n]*)`)

// parseProperties reads the format of java.util.Properties. The library splits and unescapes each logical line.
// Lines are joined here, because the library reports no line numbers and does not continue a key.
func (c *converter) parseProperties(name, text string) error {
	if _, err := textfile.Check(name, []byte(text), propertiesSyntax); err != nil {
		return err
	}
	const space = " \t\f"
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		number, first := i+1, strings.TrimLeft(lines[i], space)
		if first == "" || first[0] == '#' || first[0] == '!' {
			continue
		}
		var logical strings.Builder
		part := first
		for ; continues(part); part = strings.TrimLeft(lines[i], space) {
			logical.WriteString(part[:len(part)-1])
			if i++; i == len(lines) {
				part = ""
				break
			}
		}
		logical.WriteString(part)
		p, err := loader.LoadBytes([]byte(logical.String()))
		if err != nil { // its text may quote a secret
			return fmt.Errorf(`%s:%d: invalid property: expected NAME=VALUE, and four hexadecimal digits after \u`, name, number)
		}
		for key, value := range p.Map() {
			c.addProperty(fmt.Sprintf("%s:%d", filepath.Base(name), number), key, value)
		}
	}
	return nil
}

// continues reports whether a line ends in a backslash that is not escaped.
func continues(line string) bool { return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 }

// propertyName matches the names that Kafka and RocketMQ use.
var propertyName = regexp.MustCompile(`^([\w-]+(\.[\w-]+)+|[a-z]+([A-Z][a-zA-Z0-9]*)+|listeners|port)$`)

func (c *converter) addProperty(place, key, value string) {
	l := &Line{Place: place, Name: key, key: key, value: strings.TrimSpace(value)}
	if !propertyName.MatchString(key) || l.value == "" && !strings.Contains(key, ".") && len(key) > 32 {
		// The line may be a fragment of a secret whose continuation was lost, so its name is not printed.
		l.Name, l.handled = place, true
		if name, _, isSetting := strings.Cut(l.value, "="); isSetting { // text before a setting, as in "export NAME=VALUE"
			l.key += " " + name
		}
		l.reject("this line is not a valid setting for this broker; correct or remove it")
		l.value = ""
	}
	if key == "fileReservedTime" && l.value != value {
		l.handled = true
		l.fail("the value has trailing spaces, so RocketMQ ignores it and keeps messages for 72 hours; remove the spaces or the line")
	}
	c.add(l)
}
