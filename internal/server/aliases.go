package server

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"trine/internal/cli/term"
)

// aliases maps the configuration keys of earlier releases to the current ones. The earlier flag and environment
// variable, whose names follow from the key, also keep working.
var aliases = map[string]string{
	"kafka.copies":       "kafka.replicas",
	"kafka.nearest-copy": "kafka.nearest-replica",
}

// addAliasFlags adds a hidden flag for each alias, and mentions it in the description of the current flag.
func addAliasFlags(f *pflag.FlagSet) {
	name := func(key string) string { return strings.ReplaceAll(key, ".", "-") }
	for alias, key := range aliases {
		term.FlagAlias(f, name(key), name(alias))
	}
}

// resolveAliasVariables returns the NAME=VALUE pairs with each alias replaced by the current name. It fails if both
// names of a setting are present with different values.
func resolveAliasVariables(variables []string) ([]string, error) {
	values := map[string]string{}
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		values[name] = value
	}
	variables = slices.Clone(variables)
	for _, alias := range slices.Sorted(maps.Keys(aliases)) {
		from, to := variable(alias), variable(aliases[alias])
		value, isSet := values[from]
		if !isSet {
			continue
		}
		if other, both := values[to]; both && other != value {
			return nil, fmt.Errorf("environment variables %s=%q and %s=%q conflict: they are the same setting", from, value, to, other)
		}
		variables[slices.Index(variables, from+"="+value)] = to + "=" + value
	}
	return variables, nil
}

// decodeAliases applies the aliases in a parsed configuration file to c.
func (c *config) decodeAliases(tree map[string]any) error {
	for _, alias := range slices.Sorted(maps.Keys(aliases)) {
		key, value := aliases[alias], lookupKey(tree, alias)
		if value == nil {
			continue
		}
		if other := lookupKey(tree, key); other != nil && !reflect.DeepEqual(other, value) {
			return fmt.Errorf("%s = %v and %s = %v conflict: they are the same setting", alias, value, key, other)
		}
		field := c.fields()[key]
		if want := tomlType(field); tomlType(reflect.ValueOf(value)) != want {
			return fmt.Errorf("invalid value for %s: expected %s", alias, want)
		}
		field.Set(reflect.ValueOf(value).Convert(field.Type()))
	}
	return nil
}

// lookupKey returns the value of a dotted key, or nil. Like the TOML decoder, it ignores case.
func lookupKey(tree map[string]any, key string) any {
	first, rest, nested := strings.Cut(key, ".")
	for name, value := range tree {
		if !strings.EqualFold(name, first) {
			continue
		}
		if table, _ := value.(map[string]any); nested {
			return lookupKey(table, rest)
		}
		return value
	}
	return nil
}

// variableInUse returns the environment variable that sets key, which may be an alias, or "" if there is none.
func variableInUse(key string) string {
	keys := []string{key}
	for alias, current := range aliases {
		if current == key {
			keys = append(keys, alias)
		}
	}
	for _, k := range keys {
		if _, isSet := os.LookupEnv(variable(k)); isSet {
			return variable(k)
		}
	}
	return ""
}
