package term

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

const uriFileMax = 64 << 10

// ReadURIs returns the URIs in the file that a flag names, or on standard input if its value is "-". A file keeps
// their passwords out of the shell's history.
func ReadURIs(cmd *cobra.Command, flag string) ([]string, error) {
	in, name := cmd.InOrStdin(), cmd.Flag(flag).Value.String()
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, fmt.Errorf("read --%s: %w", flag, err)
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, uriFileMax+1))
	uris := strings.Fields(string(text))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read --%s: %w", flag, err)
	case len(text) > uriFileMax:
		return nil, fmt.Errorf("read --%s: it is larger than %d KiB", flag, uriFileMax>>10)
	case len(uris) == 0:
		return nil, fmt.Errorf("--%s %s contains no URI", flag, name)
	}
	return uris, nil
}
