package server

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol"
)

// Each key of the configuration file is an environment variable, too: kafka.min-in-sync is
// TRINE_KAFKA_MIN_IN_SYNC. It stands above the file and below the flags.

const variablePrefix = "TRINE_"

// variable returns the environment variable of a key.
func variable(key string) string {
	return variablePrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

// unknownVariableError reports an environment variable whose name resembles that of a setting.
type unknownVariableError struct{ name, meant string }

func (e unknownVariableError) Error() string {
	return fmt.Sprintf("unknown environment variable %s: did you mean %s?", e.name, e.meant)
}

// environment takes the settings that variables have, as NAME=VALUE. Others may begin alike:
// Kubernetes gives each container such for a service of that name.
func (c *config) environment(variables []string) error {
	byName := map[string]reflect.Value{}
	for key, field := range c.fields() {
		byName[variable(key)] = field
	}
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		field, ok := byName[name]
		if !ok {
			if current := term.CurrentName(name); byName[current].IsValid() { // ignoring it could reduce the number of replicas
				return unknownVariableError{name, current}
			}
			continue
		}
		if err := setField(field, value); err != nil {
			if _, mayHavePassword := field.Interface().(protocol.Borrowed); mayHavePassword {
				value = "..."
			}
			return fmt.Errorf("invalid environment variable %s=%q: %w", name, value, err)
		}
	}
	return nil
}

// source is from where a command has the configuration of a node: flags stand above variables, these above the file.
type source struct {
	config
	file   string
	unread error // what is wrong with the variables
	given  *pflag.FlagSet
}

func (s *source) flags(cmd *cobra.Command) {
	s.config = preset()
	s.unread = s.environment(os.Environ())
	s.given = cmd.Flags()
	s.config.flags(s.given)
	s.given.StringVar(&s.file, "config", os.Getenv(configVariable), "configuration file (TOML); environment variables and flags "+
		"override it (default: $"+configVariable+")")
	s.given.VisitAll(func(f *pflag.Flag) { // an empty flag overrides a variable or the file
		if _, isList := f.Value.(pflag.SliceValue); f.DefValue == "" || isList || f.Name == "oauth-scope-prefix" {
			term.AllowEmpty(s.given, f.Name)
		}
	})
}

// read reads the file, where there is one.
func (s *source) read() (config, error) {
	c := s.config
	err := s.unread
	if err == nil && (s.file != "" || c.Bind != "") {
		err = c.load(s.file, s.given)
	}
	if err == nil {
		err = c.adoptOAuthSettings()
	}
	return c, err
}

// misspelled returns the variables that look like a setting and are none, each with the setting. Some are named
// after the flag, not the key.
func misspelled(variables []string) map[string]string {
	var known []string
	for key := range anyConfig().fields() {
		known = append(known, variable(key))
	}
	known = append(append(known, remote.Variables...), secretVariable, previousSecretVariable, imageVariable, configVariable)
	wrong := map[string]string{}
	for _, v := range variables {
		name, _, _ := strings.Cut(v, "=")
		if strings.HasPrefix(name, variablePrefix) && !slices.Contains(known, name) {
			if like := cmp.Or(ofFlag(name), term.NearestName(name, known)); like != "" {
				wrong[name] = like
			}
		}
	}
	return wrong
}

// anyConfig returns a configuration that has all settings.
func anyConfig() *config { return new(preset()) }

// ofFlag returns the variable of the setting whose flag is named so; none: "".
func ofFlag(name string) string {
	c := preset()
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(all)
	flag := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, variablePrefix)), "_", "-")
	if all.Lookup(flag) == nil {
		return ""
	}
	key, err := keyOfFlag(flag)
	if err != nil {
		return "" // a hidden one
	}
	return variable(key)
}

// fields returns what can be set, by its key in the file.
func (c *config) fields() map[string]reflect.Value {
	all := map[string]reflect.Value{}
	var walk func(prefix string, v reflect.Value)
	walk = func(prefix string, v reflect.Value) {
		for i := range v.NumField() {
			key := v.Type().Field(i).Tag.Get("toml")
			switch {
			case key == "":
			case v.Field(i).Kind() == reflect.Struct:
				walk(prefix+key+".", v.Field(i))
			default:
				all[prefix+key] = v.Field(i)
			}
		}
	}
	walk("", reflect.ValueOf(c).Elem())
	for i, p := range c.protocols {
		walk(string(protocol.All()[i].Protocol)+".", reflect.ValueOf(p).Elem())
	}
	return all
}

// setField reads text as a value of the field's type; lists have commas.
func setField(field reflect.Value, text string) error {
	switch to := field.Addr().Interface().(type) {
	case *string:
		*to = text
	case *int:
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			return fmt.Errorf("expected an integer")
		}
		*to = n
	case *bool:
		b, err := strconv.ParseBool(strings.ToLower(strings.TrimSpace(text)))
		if err != nil {
			return fmt.Errorf("expected true or false")
		}
		*to = b
	case *[]string:
		*to = nil
		for _, s := range strings.Split(text, ",") {
			if s = strings.TrimSpace(s); s != "" {
				*to = append(*to, s)
			}
		}
	case *protocol.Borrowed:
		*to = nil
		return to.Set(text)
	default:
		return fmt.Errorf("a setting of type %s cannot be set from the environment", field.Type())
	}
	return nil
}
