//go:build full

package console

import (
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// TestBackupsAreDownloadedAndRestored has its own cluster, because it restores everything and kills a node.
func TestBackupsAreDownloadedAndRestored(t *testing.T) {
	c, err := nodes.DevAt("127.0.20.1", t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	if err := c.API("PUT", "guest:guest", "users/viewer", `{"password":"secret","tags":"monitoring"}`, nil); err != nil {
		t.Fatal(err)
	}
	for _, request := range []struct{ user, method, path, want string }{
		{"viewer:secret", "GET", "download?id=a", "403"},
		{"viewer:secret", "POST", "upload?id=a", "403"},
		{"viewer:secret", "GET", "progress?id=a", "403"},
		{"viewer:secret", "POST", "inspect?size=0", "403"},
		{"guest:guest", "GET", "progress/local?id=a", "401"},
		{"guest:guest", "GET", "progress?id=a", "404"},
		{"guest:guest", "GET", "download?id=a%26b", "400"},
	} {
		err := c.API(request.method, request.user, "trine/v1/backup/"+request.path, "", nil)
		if err == nil || !strings.Contains(err.Error(), ": "+request.want+" ") {
			t.Errorf("%+v: got %v", request, err)
		}
	}
	runStories(t, c, "backups.mjs", "CONSOLE_OTHER=http://"+c.Hosts[1]+":15672/")
}
