package configimport

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"trine/internal/util/textfile"
)

// The lines of rabbitmq.conf, whose format is that of the Erlang library cuttlefish. A value is in triple quotes,
// in single quotes, or ends at a comment. Double quotes are part of the value.
var (
	confBlank   = regexp.MustCompile(`\A[ \t]*(?:#.*)?(?:\n|\z)`)
	confInclude = regexp.MustCompile(`\A[ \t]*include[ \t]+([\w.*/-]+)[ \t]*(?:#.*)?(?:\n|\z)`)
	confSetting = regexp.MustCompile(`\A[ \t]*((?:\\\.|[\w-])+(?:\.(?:\\\.|[\w-])+)*)[ \t]*=[ \t]*` +
		`(?:'''((?s:.*?))'''|'([^']*)'|([^#\n]*[^#\s]))[ \t]*(?:#.*)?(?:\n|\z)`)
	confSyntax = regexp.MustCompile(`=[ \t]*(?:'''(?s:.*?)'''|'[^']*')|(#[^\r\n]*)`) // see textfile.Check
)

// includedFilesMax stops include directives that form a cycle.
const includedFilesMax = 256

// loadRabbitMQ reads a file, and for rabbitmq.conf the other files that RabbitMQ loads from the same directory.
func (c *converter) loadRabbitMQ(name, text string) error {
	p := &confParser{converter: c}
	if err := p.parse(name, text); err != nil || filepath.Base(name) != "rabbitmq.conf" {
		return err
	}
	dir := filepath.Dir(name)
	if err := p.include(dir, "conf.d/*.conf"); err != nil {
		return err
	}
	switch b, err := textfile.ReadUnchecked(filepath.Join(dir, "enabled_plugins"), textfile.SmallMax); {
	case err == nil:
		c.enabledPlugins = parseEnabledPlugins(b)
	case !os.IsNotExist(err):
		return err
	}
	for _, f := range companionFiles {
		b, err := textfile.ReadUnchecked(filepath.Join(dir, f.name), textfile.SmallMax)
		if err != nil && !os.IsNotExist(err) {
			return err
		}
		if f.significant.Match(b) {
			c.implied(f.name).fail(f.why)
		}
		for _, m := range ldapQuery.FindAllSubmatch(erlangComment.ReplaceAll(b, nil), -1) {
			c.implied(string(m[1])).fail(ldapQueries)
		}
	}
	return nil
}

// ldapQuery matches the name of an LDAP query in advanced.config.
var ldapQuery = regexp.MustCompile(`\{\s*((?:vhost|resource|topic)_access_query|tag_queries)\s*,`)

// companionFiles can override rabbitmq.conf, and cannot be imported.
var companionFiles = []struct {
	name        string
	significant *regexp.Regexp
	why         string
}{
	{"advanced.config", regexp.MustCompile(`(?m)^[^%\n]*\{`),
		"RabbitMQ also loads this file, and Trine cannot read Erlang terms; move its settings to rabbitmq.conf"},
	{"rabbitmq-env.conf", regexp.MustCompile(`(?m)^[^#\n]*(NODE_IP_ADDRESS|NODE_PORT|CONFIG_FILES?|ERL_ARGS|START_ARGS|DEFAULT_\w+)=`),
		"this file overrides listeners, users or configuration files; move those settings to rabbitmq.conf"},
}

// confParser reads a file in the format of rabbitmq.conf, and the files that it includes.
type confParser struct {
	*converter
	included int
}

func (p *confParser) parse(name, text string) error {
	if _, err := textfile.Check(name, []byte(text), confSyntax); err != nil {
		return err
	}
	for number := 1; text != ""; {
		var m []string
		if m = confSetting.FindStringSubmatch(text); m != nil {
			value := strings.Trim(m[2], "\n") + m[3] + m[4]
			p.add(&Line{Place: fmt.Sprintf("%s:%d", filepath.Base(name), number), Name: m[1], key: m[1], value: value})
		} else if m = confInclude.FindStringSubmatch(text); m != nil {
			if err := p.include(filepath.Dir(name), m[1]); err != nil {
				return err
			}
		} else if m = confBlank.FindStringSubmatch(text); m == nil {
			return fmt.Errorf("%s:%d: syntax error: expected NAME = VALUE", name, number)
		}
		text, number = text[len(m[0]):], number+strings.Count(m[0], "\n")
	}
	return nil
}

// include reads the files that match a pattern, in alphabetical order. A name without a wildcard must exist,
// because a copy of the configuration that lacks it may lack security settings.
func (p *confParser) include(dir, pattern string) error {
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(dir, pattern)
	}
	names := []string{pattern}
	if dir, wildcard := filepath.Split(pattern); strings.Contains(wildcard, "*") {
		entries, err := os.ReadDir(filepath.Clean(dir)) // unlike Glob, it reports a directory that it cannot read
		if err != nil && !os.IsNotExist(err) {
			return err
		}
		names = nil
		for _, e := range entries {
			if ok, _ := filepath.Match(wildcard, e.Name()); ok { // confInclude allows only valid patterns
				names = append(names, filepath.Join(dir, e.Name()))
			}
		}
	}
	for _, name := range names {
		if p.included++; p.included > includedFilesMax {
			return fmt.Errorf("cannot include %s: more than %d included files; check for a file that includes itself", name, includedFilesMax)
		}
		if err := p.parseFile(name); err != nil {
			return err
		}
	}
	return nil
}

func (p *confParser) parseFile(name string) error {
	text, err := readSettings(name)
	if err != nil {
		return err
	}
	return p.parse(name, text)
}
