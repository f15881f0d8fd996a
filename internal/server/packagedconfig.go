package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/util/textfile"
)

// The files from which the package's systemd unit configures a node.
const (
	packagedConfig      = "/etc/trine/trine.toml"
	packagedEnvironment = "/etc/default/trine"
)

// findPackaged selects the package's configuration file if it exists, unless the caller has identified another node by
// its configuration file or its data directory. It reports whether it did.
func (s *source) findPackaged() bool {
	if s.file != "" || s.given.Changed("config") || s.given.Changed("data") || os.Getenv(variable("data")) != "" {
		return false
	}
	if _, err := os.Stat(packagedConfig); errors.Is(err, fs.ErrNotExist) {
		return false
	}
	s.file = packagedConfig
	return true
}

// PackagedNode implements remote.PackagedNode.
func PackagedNode() (address, certificate string) {
	if _, err := os.Stat(packagedConfig); err != nil {
		return "", ""
	}
	var from source
	from.flags(new(cobra.Command))
	from.file = packagedConfig
	c, err := from.read()
	if err != nil || c.HTTP.Listen != off || c.HTTP.ListenTLS == off {
		return "", ""
	}
	return localAddress(c.HTTP.ListenTLS), c.TLS.Cert
}

// environmentSyntax finds the comments in an EnvironmentFile, for textfile.Check.
var environmentSyntax = regexp.MustCompile(`(?m)^[ \t]*([#;][^\r\n]*)`)

// importEnvironment sets the variables of a systemd EnvironmentFile that configure a node, unless they are already set.
// The file need not exist.
func importEnvironment(name string) error {
	text, err := textfile.ReadSyntax(name, textfile.SmallMax, environmentSyntax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for key, value := range parseEnvironment(string(text)) {
		_, isSet := os.LookupEnv(key)
		if isSet || !strings.HasPrefix(key, variablePrefix) && !strings.HasPrefix(key, "AWS_") {
			continue
		}
		if err := os.Setenv(key, value); err != nil {
			return fmt.Errorf("%s: set %s: %w", name, key, err)
		}
	}
	return nil
}

// parseEnvironment returns the assignments of an EnvironmentFile. It supports continued lines and quoted values.
func parseEnvironment(text string) map[string]string {
	variables := map[string]string{}
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		key, value, ok := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if !ok || strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";") {
			continue
		}
		if last := len(value) - 1; last > 0 && value[0] == value[last] {
			switch value[0] {
			case '\'':
				value = value[1:last]
			case '"':
				value = strings.NewReplacer(`\"`, `"`, `\\`, `\`, `\$`, `$`).Replace(value[1:last])
			}
		}
		variables[key] = value
	}
	return variables
}
