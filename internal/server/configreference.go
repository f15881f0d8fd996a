package server

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// setting is one line of the reference.
type setting struct {
	key, flag, fallback, means string
}

func configReferenceCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "reference",
		Short:   "Print the configuration reference as Markdown",
		Example: "  trine config reference > settings.md",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return writeReference(cmd.OutOrStdout()) },
	}
}

// allSettings finds out which key each flag sets by setting it.
func allSettings() ([]setting, error) {
	c := preset()
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(fs)
	var all []setting
	var failed error
	fs.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || failed != nil {
			return
		}
		key, err := keyOfFlag(f.Name)
		if err != nil {
			failed = err
			return
		}
		value, err := tomlValue(c.fields()[key].Interface())
		if err != nil {
			failed = err
			return
		}
		all = append(all, setting{key, f.Name, value, f.Usage})
	})
	slices.SortFunc(all, func(a, b setting) int {
		return cmp.Or(strings.Count(a.key, ".")-strings.Count(b.key, "."), strings.Compare(a.key, b.key))
	})
	return all, failed
}

// keyOfFlag returns the key in the file of what a flag sets.
func keyOfFlag(flag string) (string, error) {
	c := preset()
	before := c.values()
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(fs)
	f := fs.Lookup(flag)
	value := map[string]string{"bool": "true", "int": "6", "stringSlice": "other"}[f.Value.Type()]
	switch {
	case f.Value.String() == "true":
		value = "false"
	case strings.Contains(f.Value.Type(), "="):
		value = "other=1"
	case value == "":
		value = "other"
	}
	if err := f.Value.Set(value); err != nil {
		return "", fmt.Errorf("--%s: %w", flag, err)
	}
	for key, now := range c.values() {
		if before[key] != now {
			for whole := range c.fields() {
				if key == whole || strings.HasPrefix(key, whole+".") {
					return whole, nil
				}
			}
		}
	}
	return "", fmt.Errorf("--%s has no key in the configuration file", flag)
}

// referenceHead stands above the tables.
var referenceHead = strings.ReplaceAll(`# Configuration

'trine serve' reads each setting from a flag, an environment variable or a TOML file ('--config FILE').
Flags override environment variables, and environment variables override the file.

To specify a list, use comma-separated values in a flag or environment variable, or an array in the file.

This file and the files that it names, such as certificates and passwords, must be encoded in UTF-8,
or in UTF-16 with a byte order mark. Lines end with LF or CRLF. Bytes of another encoding are ignored in a comment, and are an
error in a value.

| command | purpose |
|---|---|
| 'trine config check FILE' | Validate a configuration without starting the node. |
| 'trine config show' | Show the effective settings and where they come from. |
| 'trine config import FILE' | [Convert](../MIGRATION.md#import-a-configuration) a rabbitmq.conf, server.properties or broker.conf. |
| 'trine config reference' | Generate this page. |

`, "'", "`")

// writeReference prints all settings as tables, one for each part of the file.
func writeReference(to io.Writer) error {
	all, err := allSettings()
	if err != nil {
		return err
	}
	var b bytes.Buffer
	b.WriteString(referenceHead)
	parts := map[string][]setting{}
	for _, s := range all {
		part, _, deep := strings.Cut(s.key, ".")
		if !deep {
			part = ""
		}
		parts[part] = append(parts[part], s)
	}
	for i, part := range slices.Sorted(maps.Keys(parts)) {
		title := "General settings"
		if i > 0 {
			fmt.Fprintln(&b)
		}
		if part != "" {
			title = "[" + part + "]"
		}
		fmt.Fprintf(&b, "## %s\n\n| key | environment variable | flag | default | description |\n|---|---|---|---|---|\n", title)
		for _, s := range parts[part] {
			fmt.Fprintf(&b, "| `%s` | `%s` | `--%s` | `%s` | %s |\n", s.key, variable(s.key), s.flag, s.fallback,
				strings.ReplaceAll(strings.ReplaceAll(s.means, "\n", " "), "|", "\\|"))
		}
	}
	_, err = b.WriteTo(to)
	return err
}
