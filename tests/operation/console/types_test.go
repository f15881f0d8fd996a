//go:build full

package console

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"testing"

	"trine/tests/support/nodes"
)

// TestConsoleMatchesTheTypesOfTheAPI runs TypeScript with the types that a node's OpenAPI description defines.
func TestConsoleMatchesTheTypesOfTheAPI(t *testing.T) {
	var description json.RawMessage
	nodes.Check(t, sharedCluster(t).API("GET", "guest:guest", "trine/v1/openapi.json", "", &description))
	cmd := exec.CommandContext(t.Context(), "node", "../../lint/typescript/check.mjs", nodes.Installed("typescript"))
	cmd.Stdin = bytes.NewReader(description)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
