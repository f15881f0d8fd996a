package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"trine/internal/util/textfile"
)

var errCredentials = errors.New("failed to get credentials")

// keySource remembers the latest credentials of a provider, so that they can be removed from a server's messages.
type keySource struct {
	credentials.Provider
	latest atomic.Pointer[credentials.Value]
}

// keySource returns the one source that the settings select. There is no fallback to another.
func (c Config) keySource() (*keySource, error) {
	keys := credentials.Value{AccessKeyID: os.Getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: os.Getenv("AWS_SECRET_ACCESS_KEY"),
		SessionToken: os.Getenv("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4}
	file := c.CredentialsFile
	if file == "" && keys.AccessKeyID == "" {
		file = os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	}
	switch {
	case c.InstanceCredentials:
		endpoint, err := c.tokenService()
		return &keySource{Provider: &credentials.IAM{Endpoint: endpoint}}, err
	case file != "":
		_, err := keyFile(file).Retrieve()
		return &keySource{Provider: keyFile(file)}, err
	case keys.AccessKeyID == "" || keys.SecretAccessKey == "":
		return nil, errors.New("--tier-url requires credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"or use --tier-credentials-file or --tier-instance-credentials")
	}
	return &keySource{Provider: &credentials.Static{Value: keys}}, nil
}

// tokenService returns the URL at which a service account's token is exchanged for keys. It returns "" for Amazon's
// service, and if there is no such token. A store other than Amazon's has its own service, usually at its S3 endpoint.
func (c Config) tokenService() (string, error) {
	if os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") == "" {
		return "", nil
	}
	for _, name := range []string{"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"} {
		value := os.Getenv(name)
		if value == "" {
			continue
		}
		if MayContainSecret(value) {
			return "", secretInURL(name)
		}
		u, err := url.Parse(value)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
			return "", fmt.Errorf("invalid %s %q: expected https://HOST[:PORT] or http://HOST[:PORT]", name, value)
		}
		if name == "AWS_ENDPOINT_URL_STS" || !isAmazon(u) {
			return value, nil
		}
	}
	endpoint, err := c.endpoint()
	if err != nil || isAmazon(endpoint) {
		return "", err
	}
	return endpoint.String(), nil
}

// isAmazon reports whether a URL is one of Amazon's S3 endpoints. Other hosts in its domain, such as load balancers,
// can belong to any store.
func isAmazon(u *url.URL) bool {
	host := strings.ToLower(u.Hostname())
	inDomain := strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".amazonaws.com.cn")
	return inDomain && !strings.Contains(host, ".elb.") && (strings.Contains("."+host, ".s3.") || strings.Contains("."+host, ".s3-"))
}

func (k *keySource) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	keys, err := k.Provider.RetrieveWithCredContext(c)
	if err != nil {
		return keys, fmt.Errorf("%w: %w", errCredentials, err)
	}
	k.latest.Store(&keys)
	return keys, nil
}

func (k *keySource) redact(message string) string {
	if keys := k.latest.Load(); keys != nil {
		for _, secret := range []string{keys.SessionToken, keys.SecretAccessKey, keys.AccessKeyID} {
			if secret != "" {
				message = strings.ReplaceAll(message, secret, "...")
			}
		}
	}
	return message
}

// keyFile is a file in AWS's shared credentials format. It is read for each request, so a rotation applies at once.
// The library's reader is unsuitable: it quotes malformed lines, and runs programs that the file names.
type keyFile string

func (f keyFile) IsExpired() bool { return true }

func (f keyFile) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return f.Retrieve()
}

// keyFileSyntax finds the comments in a credentials file, for textfile.Check.
var keyFileSyntax = regexp.MustCompile(`(?m)(?:^|[ \t\]])([#;][^\r\n]*)`)

func (f keyFile) Retrieve() (credentials.Value, error) {
	text, err := textfile.ReadSyntax(string(f), textfile.SmallMax, keyFileSyntax)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("read the bucket's credentials file: %w", err)
	}
	profile, section, values := "["+cmp.Or(os.Getenv("AWS_PROFILE"), "default")+"]", "", map[string]string{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") {
			section = line
		} else if name, value, _ := strings.Cut(line, "="); strings.HasPrefix(section, profile) {
			values[strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
		}
	}
	keys := credentials.Value{AccessKeyID: values["aws_access_key_id"], SecretAccessKey: values["aws_secret_access_key"],
		SessionToken: values["aws_session_token"], SignerType: credentials.SignatureV4}
	if keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
		return credentials.Value{}, fmt.Errorf("credentials file %s has no section %s with aws_access_key_id and aws_secret_access_key",
			string(f), profile)
	}
	return keys, nil
}
