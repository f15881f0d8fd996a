package term

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/util/textfile"
)

const uriFileMax = 64 << 10

// ReadURIs returns the URIs in the file that a flag names, or on standard input if its value is "-". A file keeps
// their passwords out of the shell's history.
func ReadURIs(cmd *cobra.Command, flag string) (uris []string, err error) {
	var text []byte
	name := cmd.Flag(flag).Value.String()
	if name == "-" {
		text, err = textfile.ReadAll(cmd.InOrStdin(), "standard input", uriFileMax)
	} else {
		text, err = textfile.Read(name, uriFileMax)
	}
	switch uris = strings.Fields(string(text)); {
	case err != nil:
		return nil, fmt.Errorf("read --%s: %w", flag, err)
	case len(uris) == 0:
		return nil, fmt.Errorf("--%s %s contains no URI", flag, name)
	}
	return uris, nil
}
