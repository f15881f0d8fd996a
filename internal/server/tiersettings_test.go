package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/cli/remote"
	"trine/internal/server/doctor"
	"trine/internal/service/tier/s3/s3test"
)

func configFrom(t *testing.T, variables ...string) *config {
	t.Helper()
	c := preset()
	if err := c.environment(variables); err != nil {
		t.Fatal(err)
	}
	return &c
}

func TestTierSettingsAreValidated(t *testing.T) {
	for variable, want := range map[string]string{
		"TRINE_TIER_URL=bucket":                  "invalid --tier-url",
		"TRINE_TIER_ENDPOINT=http://127.0.0.1:1": "require --tier-url",
		"TRINE_TIER_ENCRYPTION=AES256":           "require --tier-url",
		"TRINE_TIER_KMS_KEY=key":                 "require --tier-url",
		"TRINE_TIER_UPLOAD_INTERVAL=5m":          "require --tier-url",
		"TRINE_TIER_UPLOAD_RATE=50MB":            "require --tier-url",
		"TRINE_TIER_UPLOAD_INTERVAL=10":          "invalid --tier-upload-interval",
		"TRINE_TIER_UPLOAD_INTERVAL=0s":          "invalid --tier-upload-interval",
		"TRINE_TIER_UPLOAD_RATE=999KB":           "at least 1MB",
	} {
		if err := configFrom(t, variable).check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", variable, err, want)
		}
	}
	if opt, err := configFrom(t).tierOptions(); err != nil || opt.Store != nil {
		t.Errorf("without a bucket: got %+v, %v", opt, err)
	}
	c := configFrom(t, "TRINE_TIER_URL=s3://bucket", "TRINE_TIER_UPLOAD_INTERVAL=5m", "TRINE_TIER_UPLOAD_RATE=1MB")
	if opt, err := c.Tier.options(); err != nil || opt.UploadInterval != 5*time.Minute || opt.UploadRate != 1e6 {
		t.Errorf("got %+v, %v", opt, err)
	}
	if got := c.Tier.args(); !slices.Equal(got, []string{"--tier-upload-interval=5m", "--tier-upload-rate=1MB", "--tier-url=s3://bucket"}) {
		t.Errorf("trine dev passes %q to its nodes", got)
	}
}

func TestOnlyNodesNeedTheBucketsCredentials(t *testing.T) {
	for _, role := range []string{roleNode, roleWitness, roleNameServer} {
		c := configFrom(t, "TRINE_ROLES="+role, "TRINE_TIER_URL=s3://bucket", "TRINE_TIER_CREDENTIALS_FILE="+t.TempDir()+"/absent")
		err, unused := c.checkFiles(), slices.Contains(c.unusedSettings(), "tier.url")
		if (err != nil) != (role == roleNode) || unused == (role == roleNode) {
			t.Errorf("%s: got %v, and the bucket is reported as unused: %v", role, err, unused)
		}
	}
}

func TestDoctorChecksTheBucket(t *testing.T) {
	server, err := s3test.Start()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	rule := func(status, filter, action string) string {
		return fmt.Sprintf("<LifecycleConfiguration><Rule><ID>old</ID><Status>%s</Status><Filter>%s</Filter>%s</Rule></LifecycleConfiguration>",
			status, filter, action)
	}
	const (
		versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
		expire     = "<Expiration><Days>7</Days></Expiration>"
		noncurrent = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
		denied     = "<Error><Code>AccessDenied</Code></Error>"
	)
	for _, c := range []struct {
		responses map[string]string // by query parameter
		want      string            // the start of the only finding that is not OK
	}{
		{nil, ""},
		{map[string]string{"delete": denied}, "problem DELETE s3://trine/tier/doctor-"},
		{map[string]string{"list-type": "<ListBucketResult/>"}, "problem s3://trine/tier did not list"},
		{map[string]string{"lifecycle": denied}, "warning failed to check the bucket's settings"},
		{map[string]string{"versioning": versioning}, "warning the bucket has versioning"},
		{map[string]string{"versioning": versioning, "lifecycle": rule("Enabled", "", noncurrent)}, ""},
		{map[string]string{"object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"},
			"warning the bucket has object lock"},
		{map[string]string{"lifecycle": rule("Enabled", "<Prefix>ti</Prefix>", expire)}, `warning lifecycle rule "old" deletes`},
		{map[string]string{"lifecycle": rule("Enabled", "<Prefix>tier/1</Prefix>",
			"<Transition><Days>7</Days><StorageClass>GLACIER</StorageClass></Transition>")}, `warning lifecycle rule "old" moves`},
		{map[string]string{"lifecycle": rule("Enabled", "<Prefix>tier2/</Prefix>", expire)}, ""},
		{map[string]string{"lifecycle": rule("Enabled", "<Tag><Key>a</Key><Value>b</Value></Tag>", expire)}, ""},
		{map[string]string{"lifecycle": rule("Disabled", "", expire)}, ""},
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for parameter, response := range c.responses {
				if r.URL.Query().Has(parameter) {
					if response == denied {
						w.WriteHeader(http.StatusForbidden)
					}
					io.WriteString(w, response)
					return
				}
			}
			server.ServeHTTP(w, r)
		}))
		node := new(standard("127.0.63.2", 0)) // no other node listens there
		node.Data, node.Tier.URL, node.Tier.Endpoint = t.TempDir(), server.URL(), proxy.URL
		checked, got, before := false, "", len(server.Keys())
		for _, f := range node.examine(&remote.Client{}) {
			if checked = checked || f.About == "bucket"; f.About == "bucket" && f.Level != doctor.OK {
				got += fmt.Sprintln(f.Level, f.What)
			}
		}
		proxy.Close()
		if !checked || !strings.HasPrefix(got, c.want) || strings.Count(got, "\n") != min(len(c.want), 1) {
			t.Errorf("%v: got %q, want %q", c.responses, got, c.want)
		}
		if len(server.Keys()) > before && c.responses["delete"] == "" {
			t.Errorf("%v: the check left an object", c.responses)
		}
	}
}
