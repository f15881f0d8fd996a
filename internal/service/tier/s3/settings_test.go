package s3

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckNamesTheFirstInvalidSetting(t *testing.T) {
	setVariables(t)
	const url = "s3://bucket"
	for c, want := range map[Config]string{
		{URL: url, InstanceCredentials: true}:           "",
		{URL: url + "/a/b-c/", CredentialsFile: "file"}: "",
		{URL: "bucket"}:                    "expected s3://BUCKET/PREFIX",
		{URL: "s3://b", Addressing: "dns"}: "invalid --tier-url",
		{URL: "s3://b", CredentialsFile: "a", InstanceCredentials: true}: "invalid --tier-url",
		{URL: url + "/a/./b"}:                                             "the prefix must",
		{URL: url, Endpoint: "ftp://store.invalid"}:                       "invalid --tier-endpoint",
		{URL: url, Endpoint: "http://:9000"}:                              "invalid --tier-endpoint",
		{URL: url, Endpoint: "http://store.invalid#x"}:                    "invalid --tier-endpoint",
		{URL: url, Endpoint: "http://store.invalid:x"}:                    "invalid --tier-endpoint",
		{URL: url, Endpoint: "http://store.invalid/", Addressing: "path"}: "",
	} {
		expectError(t, c.URL+" "+c.Endpoint, c.Check(), want)
	}
	_, err := Open(Config{URL: url, Endpoint: "http://-store.invalid"})
	expectError(t, "host that the library refuses", err, "invalid --tier-endpoint")
	t.Setenv("AWS_ENDPOINT_URL", "store.invalid")
	expectError(t, "variable", Config{URL: url}.Check(), "invalid AWS_ENDPOINT_URL ")
}

func TestInvalidCABundleIsRefused(t *testing.T) {
	file := writeTemp(t, "no certificate")
	for name, want := range map[string]string{file: "contains no PEM certificate", file + ".absent": "read AWS_CA_BUNDLE"} {
		setVariables(t, "CA_BUNDLE="+name)
		_, err := Open(Config{URL: "s3://bucket", Endpoint: "http://store.invalid"})
		expectError(t, name, err, want)
	}
}

func writeTemp(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	equal(t, "error", os.WriteFile(name, []byte(text), 0o600), nil)
	return name
}

// A script receives the requests, so none reaches these hosts.
func TestSettingsAndVariablesSelectTheHostRegionAndKeys(t *testing.T) {
	const store = "http://store.invalid"
	file := writeTemp(t, "[default]\naws_access_key_id=from-file\naws_secret_access_key=s\n")
	for _, c := range []struct {
		config           Config
		variables        string
		url, key, region string
	}{
		{Config{}, "", "https://history.s3.us-east-1.amazonaws.com/key", "the-id", "us-east-1"},
		{Config{Endpoint: "https://s3.dualstack.eu-west-1.amazonaws.com"}, "REGION=a",
			"https://history.s3.dualstack.eu-west-1.amazonaws.com/key", "the-id", "eu-west-1"},
		{Config{Endpoint: store}, "ENDPOINT_URL_S3=http://other.invalid REGION=a DEFAULT_REGION=b", store + "/history/key", "the-id", "a"},
		{Config{}, "ENDPOINT_URL_S3=" + store + " ENDPOINT_URL=http://other.invalid DEFAULT_REGION=b", store + "/history/key", "the-id", "b"},
		{Config{}, "ENDPOINT_URL=" + store + " SHARED_CREDENTIALS_FILE=FILE", store + "/history/key", "the-id", "us-east-1"},
		{Config{Endpoint: store}, "ACCESS_KEY_ID= SHARED_CREDENTIALS_FILE=FILE", store + "/history/key", "from-file", "us-east-1"},
		{Config{Endpoint: store, CredentialsFile: file}, "ACCESS_KEY_ID=", store + "/history/key", "from-file", "us-east-1"},
	} {
		variables := strings.Fields(c.variables)
		for i := range variables {
			variables[i] = strings.Replace(variables[i], "=FILE", "="+file, 1)
		}
		setVariables(t, variables...)
		s := &script{replies: []reply{okay("")}}
		c.config.URL = "s3://history"
		opened, err := c.config.open(s.transport())
		equal(t, "error", errors.Join(err, opened.Put(t.Context(), "key", nil)), nil)
		scope := strings.Split(s.requests[0].Header.Get("Authorization"), "/")
		equal(t, c.variables, []string{opened.String(), s.requests[0].URL.String(), scope[0], scope[2]},
			[]string{"s3://history", c.url, "AWS4-HMAC-SHA256 Credential=" + c.key, c.region})
	}
}

func TestIncompleteCredentialsAreRefused(t *testing.T) {
	const token = "WEB_IDENTITY_TOKEN_FILE=token"
	for _, c := range []struct {
		config    Config
		variables []string
		want      string
	}{
		{Config{}, []string{"ACCESS_KEY_ID="}, "requires credentials"},
		{Config{CredentialsFile: writeTemp(t, "[default]\naws_secret_access_key=s\n")}, nil, "has no section"},
		{Config{InstanceCredentials: true}, []string{"ENDPOINT_URL_STS=unused"}, ""},
		{Config{InstanceCredentials: true}, []string{token, "ENDPOINT_URL_STS=http://id:s3cret@sts.invalid"}, "must not contain credentials"},
		{Config{InstanceCredentials: true}, []string{token, "ENDPOINT_URL_STS=ftp://sts.invalid"}, "invalid AWS_ENDPOINT_URL_STS"},
		{Config{InstanceCredentials: true}, []string{token, "ENDPOINT_URL_STS=http://:1"}, "invalid AWS_ENDPOINT_URL_STS"},
		{Config{InstanceCredentials: true}, []string{token, "ENDPOINT_URL_STS=http://sts.invalid:x"}, "invalid AWS_ENDPOINT_URL_STS"},
		{Config{InstanceCredentials: true}, []string{token, "ENDPOINT_URL_STS=http://sts.invalid"}, ""},
		{Config{InstanceCredentials: true, Endpoint: "store"}, []string{token}, "invalid --tier-endpoint"},
	} {
		setVariables(t, c.variables...)
		_, err := c.config.keySource()
		expectError(t, strings.Join(c.variables, " "), err, c.want)
	}
}

func TestOnlyAmazonsS3HostsUseItsTokenService(t *testing.T) {
	for host, amazon := range map[string]bool{"s3-fips.us-east-1.amazonaws.com": true, "s3.example.invalid": false, "ec2.amazonaws.com": false} {
		setVariables(t, "WEB_IDENTITY_TOKEN_FILE=token")
		service, err := Config{Endpoint: "https://" + host}.tokenService()
		equal(t, host, []any{service == "", err}, []any{amazon, nil})
	}
}

func TestUnreadableCredentialsFailWithoutARequest(t *testing.T) {
	withScript(t, []reply{okay("")}, func(t *testing.T, store *Store, s *script) {
		store.keys.Provider = keyFile(filepath.Join(t.TempDir(), "absent"))
		err := store.Put(t.Context(), "key", nil)
		equal(t, "cause and requests", []any{errors.Is(err, errCredentials), len(s.requests)}, []any{true, 0})
		equal(t, "blames the endpoint", strings.Contains(err.Error(), "--tier-endpoint"), false)
	})
}

func TestBucketSettingsAreReadAsFarAsPossible(t *testing.T) {
	versioning := okay("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	lock := okay("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	absent, denied := refusal(404, "NotConfigured"), refusal(403, "AccessDenied")
	for _, c := range []struct {
		replies []reply
		want    BucketSettings
		err     string
	}{
		{[]reply{versioning, lock, absent}, BucketSettings{Versioning: true, ObjectLock: true}, ""},
		{[]reply{refusal(501, "NotImplemented")}, BucketSettings{}, ""},
		{[]reply{denied, lock, denied}, BucketSettings{ObjectLock: true}, "GET versioning of"},
		{[]reply{versioning, absent, denied}, BucketSettings{Versioning: true}, "GET lifecycle rules of s3://history/p/: AccessDenied"},
		{[]reply{refusal(404, "NoSuchBucket")}, BucketSettings{}, "create the bucket"},
	} {
		withScript(t, c.replies, func(t *testing.T, store *Store, _ *script) {
			got, err := store.BucketSettings(t.Context())
			equal(t, "settings", got, c.want)
			expectError(t, "reading the settings", err, c.err)
		})
	}
}

func TestLifecycleRulesCountIfTheyAffectThePrefix(t *testing.T) {
	const days, versions = "<Expiration><Days>1</Days></Expiration>",
		"<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
	const tag, noncurrent = "<Tag><Key>k</Key><Value>v</Value></Tag>", "<IsLive>false</IsLive>"
	amazon := func(rule string) string { return "<Rule><ID>r</ID><Status>Enabled</Status>" + rule + "</Rule>" }
	google := func(condition string) string {
		return "<Rule><Action><Delete/></Action><Condition>" + condition + "</Condition></Rule>"
	}
	expires, first := BucketSettings{Expirations: []string{"r"}}, BucketSettings{Expirations: []string{"#1"}}
	for rules, want := range map[string]BucketSettings{
		amazon("<Prefix>p</Prefix>" + days):                                                   expires,
		amazon("<Filter><Prefix>p/cluster</Prefix></Filter>" + days + versions):               expires,
		amazon("<Filter><And><Prefix>q</Prefix></And></Filter>" + days):                       {},
		amazon("<Filter>" + tag + "</Filter>" + days):                                         {},
		amazon("<Filter><And>" + tag + "</And></Filter>" + days):                              {},
		"<Rule><Status>Disabled</Status>" + days + "</Rule>":                                  {},
		amazon("<Expiration><Date>2100-01-01T00:00:00Z</Date></Expiration>"):                  expires,
		amazon("<AllVersionsExpiration><Days>1</Days></AllVersionsExpiration>"):               expires,
		amazon("<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>"): {Transitions: []string{"r"}},
		amazon(versions) + amazon(""):                                                         {ExpiresVersions: true},
		google("<MatchesPrefix>p/cluster</MatchesPrefix>"):                                    first,
		google("<MatchesSuffix>index</MatchesSuffix>"):                                        first,
		google("<MatchesSuffix>marker</MatchesSuffix>"):                                       first,
		google("<DaysSinceCustomTime>1</DaysSinceCustomTime>"):                                {},
		google("<DaysSinceNoncurrentTime>1</DaysSinceNoncurrentTime>"):                        {ExpiresVersions: true},
		google(noncurrent + "<MatchesPrefix>p/cluster</MatchesPrefix>"):                       {},
		google(noncurrent + "<NumberOfNewerVersions>2</NumberOfNewerVersions>"):               {},
	} {
		absent := refusal(404, "NotConfigured")
		withScript(t, []reply{absent, absent, okay("<LifecycleConfiguration>" + rules + "</LifecycleConfiguration>")}, func(t *testing.T, store *Store, _ *script) {
			got, err := store.BucketSettings(t.Context())
			equal(t, rules, []any{got, err}, []any{want, nil})
		})
	}
}
