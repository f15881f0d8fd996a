package s3_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"trine/internal/service/tier/s3"
	"trine/internal/service/tier/s3/s3test"
	"trine/tests/support/nodes"
)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	check(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func TestInvalidSettingsAreRefusedWithoutTheirSecrets(t *testing.T) {
	setEnv(t, "AWS_ACCESS_KEY_ID=id", "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1")
	const url = "s3://bucket"
	malformed := writeFile(t, filepath.Join(t.TempDir(), "keys"), "[default]\naws_access_key_id = id\ns3cret\n")
	for config, want := range map[s3.Config]string{
		{URL: "s3://id:s3cret@bucket/a"}:                "must not contain credentials",
		{URL: "s3://id:s3cret/x@bucket"}:                "must not contain credentials",
		{URL: url, Endpoint: "https://id:s3cret@host"}:  "must not contain credentials",
		{URL: url, Endpoint: "https://host?key=s3cret"}: "must not contain credentials",
		{URL: "https://host/bucket"}:                    "expected s3://BUCKET/PREFIX",
		{URL: "s3://host:9000/bucket"}:                  "with --tier-endpoint",
		{URL: "s3://"}:                                  "invalid --tier-url",
		{URL: "s3://bucket/a/../b"}:                     "the prefix must",
		{URL: "s3://bucket//a"}:                         "the prefix must",
		{URL: "s3://bucket/a b"}:                        "the prefix must",
		{URL: "s3://bucket--usw2-az1--x-s3"}:            "directory buckets",
		{URL: url, Encryption: "kms"}:                   "use AES256 or aws:kms",
		{URL: url, KMSKey: "key"}:                       "requires --tier-encryption aws:kms",
		{URL: url, Addressing: "dns"}:                   "use path or virtual",
		{URL: url, Endpoint: "host:9000"}:               "expected https://HOST",
		{URL: url, Endpoint: "https://host/bucket"}:     "without a bucket",
		{URL: url}:                             "requires credentials", // an IAM role is not used by default
		{URL: url, CredentialsFile: malformed}: "has no section [default] with",
		{URL: url, CredentialsFile: malformed + ".absent"}:          "no such file",
		{URL: url, CredentialsFile: "a", InstanceCredentials: true}: "cannot be combined",
	} {
		if _, err := s3.Open(config); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%+v: got %v, want %q", config, err, want)
		}
	}
}

func TestCredentialsFileMayHaveUndecodableBytesOnlyInComments(t *testing.T) {
	const keys = "[default]\naws_access_key_id = id\naws_secret_access_key = s3cret"
	for text, want := range map[string]string{
		"# cl\xe9s\n ; cl\xe9s\n" + keys:     "",
		keys + "\xa0\n":                      "line 3: invalid character encoding",
		strings.ReplaceAll(keys, "\n", "\r"): "line 1: carriage return",
	} {
		file := writeFile(t, filepath.Join(t.TempDir(), "keys"), text)
		_, err := s3.Open(s3.Config{URL: "s3://bucket", Endpoint: "http://127.0.0.1:1", CredentialsFile: file})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestVariablesSelectEndpointRegionAndCA(t *testing.T) {
	server := startServer(t)
	secure := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if signature := r.Header.Get("Authorization"); !strings.Contains(signature, "/eu-west-1/s3/") {
			t.Errorf("signed for another region: %s", signature)
		}
		server.ServeHTTP(w, r)
	}))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	t.Setenv("AWS_REGION", "eu-west-1")
	t.Setenv("AWS_ENDPOINT_URL", server.Endpoint)
	t.Setenv("AWS_ENDPOINT_URL_S3", secure.URL)
	if err := open(t, server.URL(), "").Put(t.Context(), "key", nil); err == nil || !strings.Contains(err.Error(), "set AWS_CA_BUNDLE") {
		t.Errorf("with an unknown CA: got %v", err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	t.Setenv("AWS_CA_BUNDLE", writeFile(t, filepath.Join(t.TempDir(), "ca.pem"), string(ca)))
	put(t, open(t, server.URL(), ""), "key", "content")
}

func TestCredentialsFileCanBeRotated(t *testing.T) {
	server := startServer(t) // the file takes precedence over its variables
	t.Setenv("AWS_PROFILE", "trine")
	const text = "[trine]\r\n# a comment\r\naws_access_key_id = %s\r\naws_secret_access_key=a/b=\r\n[default]\r\naws_access_key_id = other\r\n"
	file := writeFile(t, filepath.Join(t.TempDir(), "keys"), fmt.Sprintf(text, "revoked"))
	store := nodes.Must(s3.Open(s3.Config{URL: server.URL(), Endpoint: server.Endpoint, CredentialsFile: file, StallTimeout: patience}))(t)
	expectOutage(t, store, "InvalidAccessKeyId")
	check(t, os.Remove(file))
	expectOutage(t, store, "no such file")
	writeFile(t, file, fmt.Sprintf(text, s3test.AccessKey))
	put(t, store, "key", "content")
}

// The role's credentials come from a mock of a container's agent, which takes precedence over the metadata service.
func TestRoleIsUsedIfSelected(t *testing.T) {
	server := startServer(t)
	agent := serve(t, respond(200, `{"AccessKeyId": "`+s3test.AccessKey+`", "SecretAccessKey": "s", "Expiration": "2999-01-01T00:00:00Z"}`))
	setEnv(t, "AWS_CONTAINER_CREDENTIALS_FULL_URI="+agent, "AWS_ACCESS_KEY_ID=unknown", "AWS_SECRET_ACCESS_KEY=unknown")
	config := s3.Config{URL: server.URL(), Endpoint: server.Endpoint, InstanceCredentials: true, StallTimeout: patience}
	put(t, nodes.Must(s3.Open(config))(t), "key", "content")
}
