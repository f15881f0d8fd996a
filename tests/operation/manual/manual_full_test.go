//go:build full

package manual

import (
	"os"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// TestTheManualsCommandsWork runs the blocks marked sh, page by page, against three new nodes.
func TestTheManualsCommandsWork(t *testing.T) {
	if nodes.Host() != "127.0.0.1" {
		t.Fatal("this test needs a network namespace, because the manual uses 127.0.0.1; run it as root on Linux")
	}
	path := tools(t)
	for _, page := range pages(t) {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		blocks := runnable.FindAllStringSubmatch(string(b), -1)
		if len(blocks) == 0 {
			continue
		}
		t.Run(strings.TrimPrefix(page, "../../../"), func(t *testing.T) {
			c, err := nodes.Dev(t.TempDir(), 3)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Stop()
			for _, block := range blocks {
				if !paste(t, path, block[1]) {
					t.Log(c.Complaints())
					return
				}
			}
		})
	}
}
