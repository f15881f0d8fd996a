package remote

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"trine/internal/server/certtest"
)

// echoServer returns the address of a server that responds with its name and the credentials that it received.
func echoServer(t *testing.T, name string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		login := r.Header.Get("Authorization")
		if user, password, ok := r.BasicAuth(); ok {
			login = user + ":" + password
		}
		fmt.Fprintf(w, "%q", name+" "+login)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// useContexts clears the connection variables, and returns the path of a new contexts file.
func useContexts(t *testing.T, text string) string {
	for _, name := range Variables {
		t.Setenv(name, "")
	}
	path := writeFile(t, filepath.Join(t.TempDir(), "contexts.toml"), text)
	t.Setenv(ContextsFileVariable, path)
	return path
}

// newClient returns a client with the given flags and NAME=VALUE variables.
func newClient(t *testing.T, commandLine string) *Client {
	t.Helper()
	var args []string
	for word := range strings.FieldsSeq(commandLine) {
		if name, value, ok := strings.Cut(word, "="); ok {
			t.Setenv(name, value)
		} else {
			args = append(args, word)
		}
	}
	c, cmd := &Client{}, &cobra.Command{}
	c.Flags(cmd)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return c
}

// echo returns the response of an echoServer, or the error.
func echo(c *Client) (got string) {
	if err := c.Call(http.MethodGet, "echo", nil, nil, &got); err != nil {
		return err.Error()
	}
	return got
}

func TestUserVariableMayEndWithALineBreak(t *testing.T) {
	useContexts(t, "")
	t.Setenv(UserVariable, "ops:secret \r\n")
	if got := echo(newClient(t, "--http "+echoServer(t, "node"))); got != "node ops:secret " {
		t.Errorf("got %q", got)
	}
}

func TestSettingsFollowTheirPrecedence(t *testing.T) {
	prod, prod2, test, other := echoServer(t, "prod"), echoServer(t, "prod2"), echoServer(t, "test"), echoServer(t, "other")
	useContexts(t, fmt.Sprintf(`current = "prod"
		contexts.prod = {http = [%q, %q], user = "ops", password = "secret"}
		contexts.test = {http = [%q], token = "abc"}
		contexts.open = {http = [%q]}
		contexts.tls = {http = ["https://%[3]s"], token = "abc"}`, prod, prod2, test, other))
	for _, c := range [][2]string{
		{"", " ops:secret"},
		{"--http " + prod2, "prod2 ops:secret"},
		{"TRINE_HTTP=http://" + prod2, "prod2 ops:secret"},
		{"--context test", "test Bearer abc"},
		{"TRINE_CONTEXT=test", "test Bearer abc"},
		{"TRINE_CONTEXT=open --context test", "test Bearer abc"},
		{"TRINE_CONTEXT=test TRINE_USER=a:b", "test a:b"},
		{"TRINE_CONTEXT=test TRINE_USER=a:b --token t", "test Bearer t"},
		{"TRINE_CONTEXT=test --user :", "test ::"},
		{"TRINE_TOKEN=t --http " + prod, "prod Bearer t"},
		{"TRINE_USER=a:b TRINE_HTTP=" + other + " --context test", "test Bearer abc"},
		{"TRINE_USER=a:b --context open", "other a:b"},
		{"TRINE_CA=missing.pem --context open", "other guest:guest"},
		{"TRINE_CA=missing.pem --http " + other, "read --ca"},
		{"--context local --http " + prod, "prod guest:guest"},

		// A context's credentials are not sent to an address that it does not list.
		{"--http " + other, "other guest:guest"},
		{"TRINE_HTTP=" + other, "other guest:guest"},
		{"--http " + other + "," + prod, " guest:guest"},
		{"TRINE_CONTEXT=test --http " + other, "other guest:guest"},
		{"TRINE_CONTEXT=tls --http http://" + test, "test guest:guest"},
		{"--context test --http " + other, `is not an address of context "test"`},
		{"TRINE_CONTEXT=test TRINE_HTTP=" + other, `is not an address of context "test"`},

		{"--context prud", `context "prud" not found`},
		{"TRINE_CONTEXT=prud", `context "prud" not found`},
		{"--user a:b --token t", "--user and --token cannot be used together"},
		{"TRINE_TOKEN=t TRINE_TOKEN_FILE=f", "TRINE_TOKEN and TRINE_TOKEN_FILE cannot be used together"},
	} {
		t.Run("", func(t *testing.T) {
			if got := echo(newClient(t, c[0])); !strings.Contains(got, c[1]) {
				t.Errorf("%s: got %q, want %q", c[0], got, c[1])
			}
		})
	}
	if got := echo(newClient(t, "--context test").As("", "")); got != "test ::" {
		t.Errorf("As did not replace the context's login: %q", got)
	}
}

func TestInvalidContextsFileIsReportedWithoutItsSecrets(t *testing.T) {
	node := echoServer(t, "node")
	for text, want := range map[string]string{
		"[contexts.a]\nhttp = ['n']\npassword = hunter2":                    "line 3, column 12",
		"[contexts.a]\nhttp = ['n']\npasword = 'hunter2'":                   `line 3: unknown key "contexts.a.pasword"`,
		"[contexts.a]\nhttp = ['http://ops:hunter2@n']":                     "cannot contain credentials",
		"[contexts.a]\nhttp = ['n']\ntoken = 'hunter2 x'":                   "expected an access token",
		"[contexts.a]\nhttp = ['n']\nuser = 'a'\ntoken = 'hunter2'":         "specify only one of",
		"[contexts.a]\nhttp = ['n']\nclient-secret = 'hunter2'":             "require token-url, client-id and client-secret",
		"[contexts.a]\nhttp = [1]":                                          "must be a quoted string",
		"[contexts.a]\n":                                                    "at least one address",
		"[contexts.local]\nhttp = ['n']":                                    "is built in",
		"current = 'gone'\n[contexts.a]\nhttp = ['n']\ntoken = 'hunter2'\n": `context "gone" not found`,
	} {
		useContexts(t, text)
		if got := echo(newClient(t, "")); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
		if got := echo(newClient(t, "--http "+node)); got != "node guest:guest" {
			t.Errorf("%q blocks a command with --http: %s", text, got)
		}
	}
}

func TestConcurrentUpdatesKeepEveryContext(t *testing.T) {
	path := useContexts(t, "")
	const writers = 8
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			err := UpdateContexts(func(f *Contexts) error { return f.Set(fmt.Sprint(i), &Context{HTTP: []string{"node"}}) })
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if f, err := LoadContexts(); err != nil || len(f.Saved) != writers {
		t.Errorf("got %+v, %v; want %d contexts", f, err, writers)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v; want mode 0600", info, err)
	}
}

func TestTokenFileIsReadForEveryRequest(t *testing.T) {
	path := filepath.Join(filepath.Dir(useContexts(t, "")), "token")
	c := newClient(t, "--token-file "+path+" --http "+echoServer(t, "node"))
	for _, step := range [][2]string{
		{"", "expected an access token"},
		{"one\n", "node Bearer one"},
		{"", "node Bearer one"},
		{"\ufeffBearer two\r\n", "node Bearer two"},
		{`"three"`, "node Bearer three"},
		{"{\n\"access_token\": \"four\", \"expires_in\": \"60\"}", "node Bearer four"},
		{`{"error": "invalid_client"}`, "expected an access token"},
		{"null\n", "expected an access token"},
		{"one\ntwo\n", "expected an access token"},
	} {
		writeFile(t, path, step[0])
		if got := echo(c); !strings.Contains(got, step[1]) {
			t.Errorf("%q: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestClientCredentialsTokenIsKeptUntilItAges(t *testing.T) {
	lifetimes := []int{0, 3600}
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, secret, _ := r.BasicAuth(); id != "ci" || secret != "a%2Bb" || r.FormValue("scope") != "read:%2F" ||
			r.FormValue("audience") != "https://mq/?a=b" || len(lifetimes) == 0 {
			http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
			return
		}
		fmt.Fprintf(w, `{"access_token": "for%d", "expires_in": %[1]d}`, lifetimes[0])
		lifetimes = lifetimes[1:]
	}))
	defer endpoint.Close()
	useContexts(t, fmt.Sprintf(`contexts.ci = {http = [%q], token-url = %q, client-id = "ci", client-secret = "a+b", scope = "read:%%2F", `+
		`token-params = ["audience=https://mq/?a=b"]}`,
		echoServer(t, "node"), endpoint.URL))
	c := newClient(t, "--context ci")
	for _, want := range []string{"node Bearer for0", "node Bearer for3600", "node Bearer for3600"} {
		if got := echo(c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const want = `failed to get a token from context "ci": the identity provider refused the request: "invalid_client"`
	if got := echo(newClient(t, "--context ci")); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestContextsFileAcceptsOneAddressAndHomeDirectory(t *testing.T) {
	t.Setenv("HOME", "/home/ops")
	path := useContexts(t, "[contexts.a]\nhttp = 'https://node:15671'\nca = '~/ca.pem'")
	for range 2 { // before and after a rewrite
		f, err := LoadContexts()
		if err != nil {
			t.Fatal(err)
		}
		if c := f.Saved["a"]; !slices.Equal(c.HTTP, []string{"https://node:15671"}) || c.CA != "/home/ops/ca.pem" {
			t.Errorf("got %+v", c)
		}
		if err := UpdateContexts(func(*Contexts) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if text, _ := os.ReadFile(path); !strings.Contains(string(text), "~/ca.pem") {
		t.Errorf("the file was rewritten as %s", text)
	}
}

func TestConnectionErrorsNameTheirCause(t *testing.T) {
	useContexts(t, "")
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	other := certtest.NewAuthority(t, "other").File
	for flags, want := range map[string]string{"": "specify the CA certificate with --ca", "--ca " + other: "no CA in " + other} {
		if got := echo(newClient(t, "--http "+server.URL+" "+flags)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for address, want := range map[string]string{"https://node": "port 443, so specify https://node:15671",
		"http://node": "port 80, so specify http://node:15672", "https://node:443": "start a node",
		defaultAddress: "ask another one, such as --http 127.0.0."} {
		c := newClient(t, "--http "+address)
		c.HTTP.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}}
		if got := echo(c); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
