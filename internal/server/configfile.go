package server

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"trine/internal/cli/term"
	"trine/internal/server/configimport"
)

// decodeFile reads the text of a configuration file into c. Its errors name the line and the key.
func (c *config) decodeFile(name string, text []byte) error {
	var tree map[string]any
	err := toml.Unmarshal(text, &tree)
	syntaxErr := err != nil
	if err == nil {
		if err = unresolvedImport(tree); err == nil {
			err = c.decode(text)
		}
	}
	var unknown *toml.StrictMissingError
	var invalid *toml.DecodeError
	switch {
	case err == nil:
		c.emptyFile = len(tree) == 0
		return nil
	case errors.As(err, &unknown) && len(unknown.Errors) > 0:
		err = unknownKey(&unknown.Errors[0])
	case errors.As(err, &invalid):
		line, column := invalid.Position()
		if mismatch := wrongType(tree, line, text); mismatch != nil {
			err = mismatch
		}
		err = fmt.Errorf("line %d, column %d: %w", line, column, err)
		if hint := formatHint(name, text, line); syntaxErr && hint != "" {
			err = fmt.Errorf("%w; %s", err, hint)
		}
	}
	return fmt.Errorf("read configuration %q: %w", name, err)
}

// formatHint returns the likely cause of a syntax error on the given line, such as another file format, or "".
func formatHint(name string, text []byte, line int) string {
	lines := strings.Split(string(text), "\n")
	index := min(max(line, 1), len(lines)) - 1
	failed := strings.TrimSpace(lines[index])
	key, _, hasColon := strings.Cut(failed+" ", ": ")
	const advice = `, but --config requires TOML, such as key = "value"; see trine config reference`
	switch extension := strings.ToLower(filepath.Ext(name)); {
	case strings.Contains(lines[index], "\u00a0"):
		return "the line contains a no-break space (U+00A0); replace it with a normal space"
	case strings.HasPrefix(failed, "{"):
		return "the file looks like JSON" + advice
	case failed == "---" || hasColon && !strings.Contains(key, "="):
		return "the file looks like YAML" + advice
	case extension == ".conf" || extension == ".properties":
		return "--config requires TOML; to convert a file of RabbitMQ, Kafka or RocketMQ, use trine config import"
	}
	return ""
}

// unresolvedImport returns an error if a file lists settings that trine config import could not convert.
func unresolvedImport(tree map[string]any) error {
	entries, _ := tree[configimport.UnresolvedTable].(map[string]any)
	if len(entries) == 0 {
		return nil
	}
	var list strings.Builder
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		fmt.Fprintf(&list, "\n  %s: %v", name, entries[name])
	}
	return fmt.Errorf("some imported settings are unresolved; resolve each one, then delete its line, which starts with %q:%s",
		configimport.UnresolvedTable, &list)
}

func unknownKey(e *toml.DecodeError) error {
	line, _ := e.Position()
	parts, known := e.Key(), anyConfig().fields()
	key, last := strings.Join(parts, "."), parts[len(parts)-1]
	hint := ""
	if _, topLevel := known[last]; topLevel {
		hint = fmt.Sprintf(": move %s above the first [table]", last)
	} else if like := term.NearestName(key, slices.Collect(maps.Keys(known))); like != "" {
		hint = fmt.Sprintf(": did you mean %q?", like)
	}
	return fmt.Errorf("line %d: unknown key %q%s", line, key, hint)
}

// wrongType describes a value of the wrong type in the terms of the file, where the decoder names Go's types. If there
// are several, it prefers the one on the given line. It returns nil if all values have the right type.
func wrongType(tree map[string]any, line int, text []byte) (found error) {
	lines, fields := strings.Split(string(text), "\n"), anyConfig().fields()
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		var value any = tree
		parts := strings.Split(key, ".")
		for i, part := range parts {
			table, ok := value.(map[string]any)
			if !ok && value != nil {
				return fmt.Errorf("invalid value for %s: expected a table", strings.Join(parts[:i], "."))
			}
			value = table[part]
		}
		if want := tomlType(fields[key]); value != nil && tomlType(reflect.ValueOf(value)) != want {
			found = fmt.Errorf("invalid value for %s: expected %s", key, want)
			if line <= len(lines) && strings.Contains(lines[line-1], parts[len(parts)-1]) {
				return found
			}
		}
	}
	return found
}

// tomlType describes the type of a setting or of a decoded value.
func tomlType(v reflect.Value) string {
	if items, ok := v.Interface().([]any); ok && slices.ContainsFunc(items, func(item any) bool { _, ok := item.(string); return !ok }) {
		return "an array of other values"
	}
	const integer = "an integer without quotes"
	return map[reflect.Kind]string{reflect.String: "a quoted string", reflect.Int: integer, reflect.Int64: integer,
		reflect.Bool: "true or false without quotes", reflect.Slice: `an array of strings, such as ["a", "b"]`,
		reflect.Map: "a table"}[v.Kind()]
}
