package admin

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// request sends one request with headers, given as name and value in turn.
func request(t *testing.T, method, at, body string, headers ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequest(method, at, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

const formType = "application/x-www-form-urlencoded"

type loginResponse struct {
	User  struct{ Name string }
	Token *struct{ Type, Value string }
}

func logInAs(t *testing.T, at, name, password string, headers ...string) (*http.Response, loginResponse) {
	t.Helper()
	form := url.Values{"username": {name}, "password": {password}}.Encode()
	resp := request(t, "POST", at+"/api/login", form, append(headers, "Content-Type", formType)...)
	var l loginResponse
	_ = json.NewDecoder(resp.Body).Decode(&l) // a refusal has another form
	return resp, l
}

// TestASessionCountsOnEveryNodeUntilThePasswordChanges: two gates are two nodes.
func TestASessionCountsOnEveryNodeUntilThePasswordChanges(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	here, there := begun(t, b), begun(t, b)
	put := func(password string) {
		t.Helper()
		c, err := auth.PutUser(auth.Account{Name: "ops", Tags: []string{auth.AdministratorTag}}, password, auth.MinHashCost, zeros{})
		if err != nil {
			t.Fatal(err)
		}
		b.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
		b.Idle()
	}
	put("one")
	resp, l := logInAs(t, here, "ops", "one", auth.ConsoleHeader, "1")
	if resp.StatusCode != 200 || l.User.Name != "ops" || l.Token != nil {
		t.Fatalf("the console logs in: %s %+v", resp.Status, l)
	}
	cookie := resp.Cookies()[0]
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || strings.Contains(cookie.Value, "one") {
		t.Errorf("the cookie: %s", cookie)
	}
	_, l = logInAs(t, here, "ops", "one")
	if l.Token == nil || l.Token.Type != "bearer" {
		t.Fatalf("a program logs in: %+v", l)
	}
	const nodes, raise = "/api/trine/v1/nodes", "/api/trine/v1/cluster/version"
	bearer := []string{"Authorization", "Bearer " + l.Token.Value}
	byCookie := []string{"Cookie", cookie.Name + "=" + cookie.Value}
	want := func(when string, status int, method, path string, headers ...string) {
		t.Helper()
		if resp := request(t, method, there+path, "{}", headers...); resp.StatusCode != status {
			t.Errorf("%s: %s %s gives %s", when, method, path, resp.Status)
		}
	}
	want("by cookie", 200, "GET", nodes, byCookie...)
	want("by token", 200, "GET", nodes, bearer...)
	want("a change by token", 200, "POST", raise, bearer...)
	want("a change by cookie alone", 401, "POST", raise, byCookie...)
	want("a change from the console", 200, "POST", raise, append(byCookie, auth.ConsoleHeader, "1")...)
	want("another signature", 401, "GET", nodes, "Cookie", cookie.Name+"="+cookie.Value+"A")
	want("no token at all", 401, "GET", nodes, "Cookie", cookie.Name+"=x")
	put("two")
	want("after another password", 401, "GET", nodes, byCookie...)
	want("after another password", 401, "GET", nodes, bearer...)
}

// zeros is a source of salts that are the same each time.
type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }

func TestARefusedLoginSaysWhyAndOpensNoDialogOfTheBrowser(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	c, err := auth.PutUser(auth.Account{Name: "app"}, "app", auth.MinHashCost, zeros{})
	if err != nil {
		t.Fatal(err)
	}
	b.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
	at := begun(t, b)
	b.Idle()
	for user, why := range map[string]string{"app": "Not management user", "nobody": "invalid username or password"} {
		form := url.Values{"username": {user}, "password": {user}}.Encode()
		resp := request(t, "POST", at+"/api/login", form, "Content-Type", formType)
		text, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != 401 || !strings.Contains(string(text), why) || len(resp.Cookies()) > 0 {
			t.Errorf("%s: %s %s", user, resp.Status, text)
		}
	}
	const asks = "WWW-Authenticate"
	if resp := request(t, "GET", at+"/api/trine/v1/nodes", ""); resp.Header.Get(asks) == "" {
		t.Error("a browser that asks by itself is not asked for a login")
	}
	resp := request(t, "GET", at+"/api/trine/v1/nodes", "", auth.ConsoleHeader, "1")
	if resp.StatusCode != 401 || resp.Header.Get(asks) != "" {
		t.Errorf("the console's request opens the browser's dialog: %s", resp.Status)
	}
	resp = request(t, "DELETE", at+"/api/login", "")
	if resp.StatusCode != 204 || resp.Cookies()[0].MaxAge >= 0 {
		t.Errorf("logging out: %s %v", resp.Status, resp.Cookies())
	}
}

func TestAnswersAreCompressedForWhoTakesIt(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler))
	long := strings.Repeat(`{"name":"orders"}`, 1000)
	a.Handle("GET /api/long", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, long)
	}))
	s := httptest.NewServer(a)
	defer s.Close()
	resp := request(t, "GET", s.URL+"/api/long", "", "Accept-Encoding", "gzip")
	plain, err := gzip.NewReader(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(plain); err != nil || string(b) != long {
		t.Errorf("unpacked: %d bytes, %v", len(b), err)
	}
	resp = request(t, "GET", s.URL+"/api/long", "", "Accept-Encoding", "identity")
	if b, _ := io.ReadAll(resp.Body); string(b) != long {
		t.Errorf("plain: %d bytes", len(b))
	}
}
