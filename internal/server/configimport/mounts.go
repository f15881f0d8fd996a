package configimport

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"trine/internal/util/textfile"
)

const rabbitDir = "/etc/rabbitmq/"

// Remedies for files that the image does not convert.
const (
	mountConf  = "Trine does not read this file; move its settings to " + rabbitDir + "rabbitmq.conf, in the format NAME = VALUE"
	importFile = "Trine does not read this file; convert it with trine config import, and set TRINE_CONFIG to the result, " +
		"which replaces the image's defaults and so must set each listener to an address such as 0.0.0.0:9092"
)

// unsupportedMounts are the other places where images expect configuration files.
var unsupportedMounts = []struct {
	why      string
	patterns []string
}{
	{mountConf, []string{"etc/rabbitmq/*.config", "bitnami/rabbitmq/conf/*.conf*", "opt/bitnami/rabbitmq/etc/rabbitmq/*.conf*"}},
	{importFile, []string{"mnt/shared/config/server.properties", "etc/kafka/server.properties", "etc/kafka/docker/server.properties",
		"opt/kafka/config/server.properties", "bitnami/kafka/config/server.properties", "bitnami/kafka/config/*jaas.conf",
		"opt/bitnami/kafka/config/server.properties", "opt/bitnami/kafka/config/*jaas.conf",
		"home/rocketmq/rocketmq-*/conf/broker.conf", "home/rocketmq/rocketmq-*/conf/plain_acl.yml"}},
}

// mounts reads the files that were mounted for another broker's image.
type mounts struct {
	Container
	rabbit *converter // receives the settings
	other  *converter // receives the problems with files

	hasConf       bool            // a file in the format of rabbitmq.conf was read
	usedVariables map[string]bool // they select a file or occur in one, and are not settings themselves
}

func (m *mounts) read() {
	m.rabbit.root = m.Root
	for _, name := range m.confFiles() {
		m.readConf(name)
	}
	m.readPlugins()
	m.rabbit.mounted = m.hasConf || m.rabbit.enabledPlugins != nil
	if m.hasConf && m.rabbit.byKey["loopback_users.guest"] == nil && m.hidesImageDefaults() {
		m.rabbit.add(&Line{Name: "loopback_users.guest", key: "loopback_users.guest", value: "true",
			Why: "the mounted files replace the default that lets guest log in from other hosts"})
	}
	m.refuseUnsupported()
	if name := rabbitDir + "definitions.json"; m.exists(name) {
		m.other.implied(name).warn("the file is not imported; set TRINE_AMQP_DEFINITIONS, or load_definitions in rabbitmq.conf").
			Instead = DefinitionsKey
	}
}

func (m *mounts) exists(name string) bool {
	_, err := os.Stat(m.rabbit.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

func (m *mounts) ignores(name string) bool { return (&Line{Name: name}).Matches(m.Ignore) }

// refuse records that a file or setting is not applied. It may have restricted access, so all clients must log in.
func (m *mounts) refuse(name, why string) *Line {
	m.other.requireLogin()
	return m.other.implied(name).fail(why)
}

func (c Container) getenv(name string) string {
	for _, v := range c.Environment {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}

// location returns the value of a variable that selects a file, or "" if it is not set or is ignored.
func (m *mounts) location(variable string) string {
	m.usedVariables[variable] = true
	name := m.getenv(variable)
	if name != "" && m.ignores(variable) {
		m.refuse(variable, "the file was not read, because ignore-variables lists this variable")
		return ""
	}
	return name
}

// confFiles returns rabbitmq.conf and the additional files, in the order in which RabbitMQ loads them.
func (m *mounts) confFiles() (names []string) {
	const variable = "RABBITMQ_CONFIG_FILE"
	selected := m.location(variable)
	main := strings.TrimSuffix(cmp.Or(selected, rabbitDir+"rabbitmq"), ".conf") + ".conf"
	if m.exists(main) {
		names = append(names, main)
	} else if selected != "" {
		m.refuse(variable, main+" does not exist; specify a file in the format of rabbitmq.conf")
	}
	selected = m.location(variable + "S")
	dir, pattern := cmp.Or(selected, rabbitDir+"conf.d"), "*.conf"
	if strings.Contains(dir, "*") || strings.HasSuffix(dir, ".conf") {
		dir, pattern = filepath.Split(dir)
	}
	entries, err := os.ReadDir(m.rabbit.path(dir))
	if err != nil && (selected != "" || !errors.Is(err, fs.ErrNotExist)) {
		m.refuse(dir, describeReadError(err))
	}
	for _, e := range entries {
		if ok, _ := filepath.Match(pattern, e.Name()); ok {
			names = append(names, filepath.Join(dir, e.Name()))
		}
	}
	return names
}

func describeReadError(err error) string {
	if errors.Is(err, fs.ErrPermission) {
		return err.Error() + "; allow the container's user to read it (by default, user 7400)"
	}
	return err.Error()
}

// readConf adds the settings of a file in the format of rabbitmq.conf.
func (m *mounts) readConf(name string) {
	if m.ignores(name) {
		m.refuse(name, "the file was not read, because ignore-variables lists it")
		return
	}
	p := &confParser{converter: newConverter(Options{})}
	if err := p.parseFile(m.rabbit.path(name)); err != nil {
		m.refuse(name, describeReadError(err))
		return
	}
	m.hasConf = true
	for _, l := range p.result.Lines {
		missing := m.expand(l)
		switch {
		case missing != "":
			m.refuse(l.Name, "the value refers to the environment variable "+missing+", which is not set").Place = l.Place
		case strings.HasPrefix(l.value, "encrypted:"):
			m.refuse(l.Name, "Trine cannot decrypt the value; refer to an environment variable instead, as in $(NAME)").Place = l.Place
		default:
			m.rabbit.add(l)
		}
	}
}

var variableReference = regexp.MustCompile(`\$\([^)]+\)`)

// expand replaces each $(NAME) in a value, as RabbitMQ does. It returns the name of a variable that is not set, or "".
func (m *mounts) expand(l *Line) (missing string) {
	l.value = variableReference.ReplaceAllStringFunc(l.value, func(reference string) string {
		name := strings.TrimSpace(reference[2 : len(reference)-1])
		if rest, ok := strings.CutPrefix(name, "RABBITMQ_"); ok && rabbitVariables[rest] == "" {
			m.usedVariables[name] = true
		}
		value := m.getenv(name)
		if value == "" {
			missing = name
		}
		return value
	})
	return missing
}

// readPlugins reads enabled_plugins. A problem with it is only a warning, because the listeners then stay closed.
func (m *mounts) readPlugins() {
	selected := m.location("RABBITMQ_ENABLED_PLUGINS_FILE")
	name := cmp.Or(selected, rabbitDir+"enabled_plugins")
	if m.ignores(name) || selected == "" && !m.exists(name) {
		return
	}
	text, err := textfile.ReadUnchecked(m.rabbit.path(name), textfile.SmallMax)
	if err != nil {
		m.other.implied(name).warn(describeReadError(err))
	}
	m.rabbit.enabledPlugins = parseEnabledPlugins(text)
}

// hidesImageDefaults reports whether the mounts would hide conf.d/10-defaults.conf in RabbitMQ's image. Only that file
// lets guest log in from other hosts.
func (m *mounts) hidesImageDefaults() bool {
	point := readMountTable(m.Root).containing(rabbitDir + "conf.d").point
	return strings.HasPrefix(point+"/", rabbitDir) || m.exists(rabbitDir+"conf.d/10-defaults.conf") || m.getenv("RABBITMQ_CONFIG_FILES") != ""
}

// refuseUnsupported reports the mounted files that have settings and cannot be converted.
func (m *mounts) refuseUnsupported() {
	var checked []string
	for _, f := range companionFiles {
		name := rabbitDir + f.name
		if !m.hasConf || !m.exists(name) {
			continue
		}
		checked = append(checked, name)
		text, err := textfile.ReadUnchecked(m.rabbit.path(name), textfile.SmallMax)
		if err != nil {
			m.refuse(name, describeReadError(err))
		} else if f.significant.Match(text) {
			m.refuse(name, f.why)
		}
	}
	for _, group := range unsupportedMounts {
		for _, pattern := range group.patterns {
			names, _ := fs.Glob(os.DirFS(m.Root), pattern) // the patterns are valid
			for _, name := range names {
				if !slices.Contains(checked, "/"+name) {
					m.refuse("/"+name, group.why)
				}
			}
		}
	}
}

var definitionsOption = regexp.MustCompile(`-rabbit(mq_management)? +load_definitions +[\\"']*(/[^\s\\"']+)[\\"']*(\s*$|\s+[-+])`)

// definitionsArgument converts load_definitions in a variable with Erlang options, and reports whether it did. It does
// not if another option in the variable is unresolved.
func (m *mounts) definitionsArgument(l *Line) bool {
	match := definitionsOption.FindStringSubmatch(l.value)
	if match == nil || !whole(erlangOptions).MatchString(l.Name) || m.ignores(l.Name) {
		return false
	}
	rest := strings.Replace(l.value, match[0], match[3], 1)
	if slices.ContainsFunc(imageRules, func(r rule) bool { return r.status == Unresolved && r.matches(l.Name, rest) }) {
		return false
	}
	key := "load_definitions"
	if match[1] != "" {
		key = "management." + key
	}
	m.rabbit.add(&Line{Place: l.Name, Name: l.Name, key: key, value: match[2], Why: "Trine ignores all other Erlang options"})
	return true
}
