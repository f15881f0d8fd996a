package s3

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// openMock returns a store whose connections all lead to a local server, whichever host it asks for.
func openMock(t *testing.T, c Config, handler http.HandlerFunc) *Store {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	c.URL, c.Endpoint = "s3://history/production", "http://store.invalid"
	store, err := c.open(&transport{&http.Transport{DialContext: dial}, time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestAddressingStyleCanBeSelected(t *testing.T) {
	for style, want := range map[string]string{"": "--tier-addressing virtual", "path": "--tier-addressing virtual", "virtual": "<nil>"} {
		store := openMock(t, Config{Addressing: style}, func(w http.ResponseWriter, r *http.Request) {
			if w.Header().Set("ETag", `"1"`); r.Host+r.URL.Path != "history.store.invalid/production/key" {
				w.WriteHeader(http.StatusForbidden)
				io.WriteString(w, "<Error><Code>PathStyleDomainForbidden</Code></Error>")
			}
		})
		if err := store.Put(t.Context(), "key", nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", style, err, want)
		}
	}
}

func setTokenVariables(t *testing.T, general, sts string) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("pod-token"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", file)
	t.Setenv("AWS_ENDPOINT_URL", general)
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ENDPOINT_URL_STS", sts)
}

func TestTokenGoesToAmazonOnlyForAmazonsBuckets(t *testing.T) {
	const amazon, store, other = "https://s3.eu-west-1.amazonaws.com", "https://store.invalid", "https://other.invalid"
	const balancer = "https://s3-1.elb.eu-west-1.amazonaws.com"
	for _, c := range []struct{ endpoint, general, sts, want string }{
		{},
		{endpoint: amazon},
		{endpoint: "https://bucket.vpce-1.s3.cn-north-1.vpce.amazonaws.com.cn"},
		{endpoint: balancer, want: balancer},
		{endpoint: store, want: store},
		{endpoint: store, general: amazon, want: store},
		{endpoint: store, general: other, want: other},
		{general: store, want: store},
		{general: store, sts: other, want: other},
		{sts: other, want: other},
		{endpoint: store, sts: "other.invalid", want: "error"},
	} {
		setTokenVariables(t, c.general, c.sts)
		got, err := Config{Endpoint: c.endpoint}.tokenService()
		if err != nil {
			got = "error"
		}
		if got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestTokenIsExchangedAtTheStore(t *testing.T) {
	setTokenVariables(t, "", "")
	store := openMock(t, Config{InstanceCredentials: true}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Host == "store.invalid" && r.PostFormValue("WebIdentityToken") == "pod-token":
			io.WriteString(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">`+
				"<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
				"<Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")
		case strings.Contains(r.Header.Get("Authorization"), "Credential=role/"):
			w.Header().Set("ETag", `"1"`)
		}
	})
	if err := store.Put(t.Context(), "key", nil); err != nil {
		t.Error(err)
	}
}

func TestGoogleLifecycleRulesAreRecognized(t *testing.T) {
	deletes := func(condition string) string {
		return "<Action><Delete/></Action><Condition>" + condition + "</Condition>"
	}
	expires := BucketSettings{Expirations: []string{"#1"}}
	for rule, want := range map[string]BucketSettings{
		deletes("<Age>30</Age>"): expires,
		deletes("<MatchesPrefix>other/</MatchesPrefix><MatchesPrefix>prod</MatchesPrefix>"): expires,
		deletes("<MatchesSuffix>.log</MatchesSuffix><IsLive>true</IsLive>"):                 expires,
		deletes("<MatchesPrefix>other/</MatchesPrefix>"):                                    {},
		deletes("<MatchesSuffix>.jpg</MatchesSuffix>"):                                      {},
		deletes("<NumberOfNewerVersions>3</NumberOfNewerVersions>"):                         {},
		deletes("<IsLive>false</IsLive>"):                                                   {ExpiresVersions: true},
		"<Action><SetStorageClass>ARCHIVE</SetStorageClass></Action>":                       {},
		"<ID>month</ID><Status>Enabled</Status><Expiration><Days>30</Days></Expiration>":    {Expirations: []string{"month"}},
	} {
		store := openMock(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("lifecycle") {
				io.WriteString(w, "<LifecycleConfiguration><Rule>"+rule+"</Rule></LifecycleConfiguration>")
			} else {
				w.WriteHeader(http.StatusNotFound)
				io.WriteString(w, "<Error><Code>NotConfigured</Code></Error>")
			}
		})
		if got, err := store.BucketSettings(t.Context()); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", rule, got, err, want)
		}
	}
}
