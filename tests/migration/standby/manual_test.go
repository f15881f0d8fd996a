package standby

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"trine/tests/migration/standby/site"
)

var manualPart = regexp.MustCompile("(?ms)^#+ ([^\n]+)$|^```bash\n(.*?)^```$")

// TestManualProceduresWork runs every bash block of the standby guide in order, and causes the disaster in between.
func TestManualProceduresWork(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 1, TLS: true}), site.Start(t, site.Options{Nodes: 1, TLS: true})
	shell := manualShell(t, east, west)
	east.Run(t, "queue", "create", "orders")
	east.Feed(t, "1\n2\n", "produce", "orders")
	before := map[string]func(){
		"Promote the standby": func() {
			west.AwaitCopied(t)
			west.Run(t, "link", "pause", site.Link)
			east.Feed(t, "3\n", "produce", "orders")
			east.Kill()
		},
		"Rejoin the former primary": func() {
			mustHave(t, west, "1 2", "orders", "--peek")
			east.Restart(t)
		},
		"Copy a selection": func() {
			east.Feed(t, "east\n", "produce", "orders")
			west.Feed(t, "west\n", "produce", "orders")
			east.Run(t, "topic", "create", "payments-eu")
			east.Feed(t, "paid\n", "produce", "payments-eu")
		},
	}
	page, err := os.ReadFile("../../../docs/operate/STANDBY.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range manualPart.FindAllStringSubmatch(string(page), -1) {
		if heading, block := part[1], part[2]; block != "" {
			shell(block)
		} else if prepare := before[heading]; prepare != nil {
			prepare()
			delete(before, heading)
		}
	}
	for heading := range before {
		t.Errorf("the standby guide has no heading %q", heading)
	}
	mustHave(t, east, "1 2 3 east", "orders", "--peek")
	mustHave(t, west, "1 2 3 west", "orders", "--peek")
	mustHave(t, west, "paid", "payments-eu")
	mustContain(t, east.Run(t, "link", "lost"), "No lost messages.")
}

// manualShell creates the administrator and the files that the manual assumes, and returns a function that runs a block.
func manualShell(t *testing.T, east, west *site.Site) func(block string) {
	const password = "correct horse"
	dir := t.TempDir()
	err := os.WriteFile(filepath.Join(dir, "password.txt"), []byte(password+"\n"), 0o600)
	for name, s := range map[string]*site.Site{"east": east, "west": west} {
		s.Feed(t, password, "user", "create", "admin", "--tags", "administrator", "--grant", "/")
		if err == nil {
			err = os.Symlink(s.CA, filepath.Join(dir, name+"-ca.pem"))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	hosts := strings.NewReplacer("east.example.com", east.Hosts[0], "west.example.com", west.Hosts[0],
		"--wait 1h", "--wait "+site.Timeout.String())
	return func(block string) {
		cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", hosts.Replace(block))
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(east.Nodes[0].Program)+":"+os.Getenv("PATH"),
			"TRINE_CONTEXTS_FILE="+filepath.Join(dir, "contexts"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s\n%v: %s", block, err, out)
		}
	}
}
