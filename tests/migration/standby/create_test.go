package standby

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"trine/internal/server/certtest"
	"trine/internal/standby/driver"
	"trine/tests/migration/standby/site"
)

const sourcePassword = "only-needed-once"

func TestLinkAdministration(t *testing.T) {
	t.Parallel()
	east := site.Start(t, site.Options{Nodes: 1, TLS: true})
	west := site.Start(t, site.Options{Nodes: 1, TLS: true, Flags: []string{"--outbound-hosts", east.Hosts[0] + ",127.0.0.1"}})
	east.Feed(t, sourcePassword, "user", "create", "linker", "--tags", "administrator")
	east.Feed(t, "viewer", "user", "create", "viewer", "--tags", "monitoring")
	east.Run(t, "topic", "create", "clicks")
	east.Feed(t, "1\n", "produce", "clicks")

	t.Run("create explains mistakes", func(t *testing.T) { createWithMistakes(t, east, west) })
	west.Feed(t, sourcePassword, append(west.CreateArgs(east), "--from-user", "linker")...)
	west.AwaitCopied(t)
	mustHave(t, west, "1", "clicks")

	t.Run("commands name the right cluster", func(t *testing.T) {
		for _, verb := range []string{"switch", "pause", "resume"} {
			mustFail(t, east, "", "run the command on the standby ("+west.URLs(), "link", verb, site.Link)
		}
		mustFail(t, west, "", "delete the link on the primary first", "link", "delete", site.Link, "--yes", "--force")
		mustFail(t, west, "", "did not become the primary", "link", "report", site.Link)
		mustFail(t, west, "", "unknown authority", "link", "update", site.Link, "--from", east.URLs())
		mustFail(t, east, "", "belongs to another cluster", "link", "update", site.Link, "--from", east.URLs(), "--from-ca", east.CA)
	})
	t.Run("routes check permissions", func(t *testing.T) { checkRoutes(t, east) })
	t.Run("credentials stay hidden", func(t *testing.T) { checkCredentials(t, east, west) })
	t.Run("a rebuilt standby replaces the old one", func(t *testing.T) {
		west.Run(t, "link", "switch", site.Link) // the new standby must not inherit the terms
		east.Run(t, "link", "switch", site.Link)
		west.Kill()
		if err := os.RemoveAll(west.Node(1)); err != nil {
			t.Fatal(err)
		}
		west.Restart(t)
		other := west.CreateArgs(east)
		other[2] = "other"
		mustFail(t, west, "guest", `already has the standby link "dr"`, other...)
		west.Follow(t, east)
		west.Run(t, "link", "switch", site.Link)
		mustHave(t, west, "1", "clicks")
	})
}

func createWithMistakes(t *testing.T, east, west *site.Site) {
	redirect := httptest.NewServer(http.RedirectHandler(east.URLs(), http.StatusTemporaryRedirect))
	defer redirect.Close()
	stranger := httptest.NewServer(http.NotFoundHandler())
	defer stranger.Close()
	misnamed, misnamedCA := serveWithOtherName(t)
	here, there := west.Hosts[0], east.Hosts[0]
	for _, c := range []struct {
		want, password string
		flags          map[string]string
	}{
		{"invalid username or password", "wrong", nil},
		{"not an administrator of the primary", "viewer", map[string]string{"--from-user": "viewer"}},
		{"specify the authority with --from-ca", "guest", map[string]string{"--from-ca": west.CA}},
		{"specify the authority with --advertise-ca", "guest", map[string]string{"--advertise-ca": east.CA}},
		{"certificate is valid for", "guest", map[string]string{"--from": misnamed, "--from-ca": misnamedCA}},
		{"connection refused", "guest", map[string]string{"--from": "https://" + there + ":1"}},
		{"does not use TLS", "guest", map[string]string{"--from": "https://" + there + ":15672"}},
		{"requires TLS", "guest", map[string]string{"--from": "http://" + there + ":15671"}},
		{"does not speak HTTP", "guest", map[string]string{"--from": "http://" + there + ":5672"}},
		{"not allowed by --outbound-hosts", "guest", map[string]string{"--from": "http://" + here + ":15672"}},
		{"which links do not follow", "guest", map[string]string{"--from": redirect.URL}},
		{"not a Trine node", "guest", map[string]string{"--from": stranger.URL}},
		{"failed to contact the standby", "guest", map[string]string{"--advertise": "https://" + here + ":1"}},
		{"does not lead to the standby", "guest", map[string]string{"--advertise": "http://" + there + ":15672"}},
	} {
		args := west.CreateArgs(east)
		for i, arg := range args {
			if value, ok := c.flags[arg]; ok {
				args[i+1] = value
			}
		}
		mustFail(t, west, c.password, c.want, args...)
	}
	mustFail(t, east, "guest", "must be empty, but this cluster has kafka topic clicks", east.CreateArgs(west)...)
	mustFail(t, east, "guest", "is a node of this cluster", east.CreateArgs(east, "--topic", "other")...)
	for _, s := range []*site.Site{east, west} {
		mustContain(t, s.Run(t, "link", "list"), "No links.")
	}
}

// serveWithOtherName starts an HTTPS server whose certificate is not for its address.
func serveWithOtherName(t *testing.T) (url, caFile string) {
	authority := certtest.NewAuthority(t, "other")
	pair, err := tls.LoadX509KeyPair(authority.Sign(1, pkix.Name{}, "other.test"))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS, server.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL, authority.File
}

// call sends a request to a site's first node, and returns the status and the body of the response.
func call(t *testing.T, s *site.Site, method, path string, authorize func(*http.Request)) (int, string) {
	t.Helper()
	r, err := http.NewRequest(method, "http://"+s.Hosts[0]+":15672"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	authorize(r)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

// as logs in as a user whose password is its name.
func as(user string) func(*http.Request) {
	return func(r *http.Request) { r.SetBasicAuth(user, user) }
}

func checkRoutes(t *testing.T, s *site.Site) {
	expect := func(route string, authorize func(*http.Request), want int) {
		method, path, _ := strings.Cut(route, " ")
		if status, body := call(t, s, method, driver.Path+path, authorize); status != want {
			t.Errorf("%s: got status %d, want %d: %s", route, status, want, body)
		}
	}
	for _, route := range []string{"POST identify", "POST register", "GET lost", "GET lost/messages/1",
		"DELETE lost/messages/1", "DELETE lost/changes/1"} {
		expect(route, as("nobody"), http.StatusUnauthorized)
		expect(route, as("viewer"), http.StatusForbidden)
	}
	expect("GET lost/messages/1", as("guest"), http.StatusNotFound)
	for _, route := range []string{"POST peer/state", "POST peer/control", "POST peer/fetch"} {
		expect(route, as("guest"), http.StatusUnauthorized)
		expect(route, func(r *http.Request) { r.Header.Set("Authorization", "TrineLink 00") }, http.StatusUnauthorized)
	}
	_, events := call(t, s, "GET", "/api/trine/v1/events", as("guest"))
	mustContain(t, events, "invalid secret for a standby link")
}

func checkCredentials(t *testing.T, east, west *site.Site) {
	for _, s := range []*site.Site{east, west} {
		var stored []byte
		err := filepath.WalkDir(s.Node(1), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				data, _ := os.ReadFile(path) // the node may have deleted it
				stored = append(stored, data...)
			}
			return err
		})
		secrets := regexp.MustCompile(`"secret":"([^"]+)"`).FindAllSubmatch(stored, -1)
		if err != nil || len(secrets) == 0 {
			t.Fatalf("found no secret in the data directory: %v", err)
		}
		shown := s.Logs() + s.Run(t, "link", "status", site.Link, "--json") + s.Run(t, "status", "--json")
		for _, path := range []string{"/metrics", "/api/definitions", "/api/trine/v1/events", "/api/trine/v1/backup"} {
			status, body := call(t, s, "GET", path, as("guest"))
			if shown += body; status != http.StatusOK {
				t.Errorf("%s: status %d: %s", path, status, body)
			}
		}
		for _, secret := range secrets {
			if strings.Contains(shown, string(secret[1])) {
				t.Errorf("%s shows the link's secret", s.Hosts[0])
			}
		}
		if strings.Contains(shown+string(stored), sourcePassword) {
			t.Errorf("%s shows or stores the password", s.Hosts[0])
		}
	}
}
