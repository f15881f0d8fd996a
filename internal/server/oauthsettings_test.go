package server

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"trine/internal/service/auth/oauth"
)

func TestOAuthSettingsAcceptRabbitMQAndKafkaNames(t *testing.T) {
	read := func(file string, args ...string) (config, error) {
		if file != "" {
			name := filepath.Join(t.TempDir(), "trine.toml")
			if err := os.WriteFile(name, []byte(file), 0o600); err != nil {
				t.Fatal(err)
			}
			args = append(args, "--config", name)
		}
		var from source
		cmd := &cobra.Command{}
		from.flags(cmd)
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		_, _ = from.read() // SIGHUP reads the same source again
		c, err := from.read()
		return c, errors.Join(err, c.check())
	}
	want := oauth.DefaultSettings()
	want.Issuer, want.ResourceServerID, want.Audiences, want.ClockSkew = "https://idp.invalid", "rabbitmq", []string{"kafka"}, "5s"
	const file = `
		[amqp.settings]
		heartbeat = 10
		auth_oauth2.issuer = "https://idp.invalid"
		"auth_oauth2.resource_server_id" = "rabbitmq"
		[kafka.settings]
		"sasl.oauthbearer.expected.issuer" = "https://idp.invalid"
		"listener.name.client.sasl.oauthbearer.expected.audience" = "kafka"
		"sasl.oauthbearer.clock.skew.seconds" = 5`
	if c, err := read(file); err != nil || !reflect.DeepEqual(c.OAuth, want) || c.values()["amqp.settings.heartbeat"] != "10" {
		t.Errorf("from a file: got %+v, %v; want %+v", c.OAuth, err, want)
	}
	c, err := read("", "--amqp-settings=auth_oauth2.issuer=https://idp.invalid", "--oauth-resource-server-id=rabbitmq",
		"--kafka-settings=sasl.oauthbearer.expected.audience=kafka", "--oauth-clock-skew=5s")
	if err != nil || !reflect.DeepEqual(c.OAuth, want) {
		t.Errorf("from flags: got %+v, %v; want %+v", c.OAuth, err, want)
	}
	for flag, want := range map[string]string{
		"--oauth-issuer=https://other.invalid":                      "conflict",
		"--amqp-settings=auth_oauth2.issuer=https://other.invalid":  "conflicts with another setting",
		"--amqp-settings=auth_oauth2.verify_aud=false":              "always verifies the audience",
		"--amqp-settings=auth_oauth2.isuer=x":                       "does not support this OAuth setting",
		"--amqp-settings=auth_oauth2.algorithms.1=none":             `--oauth-algorithms "none"`,
		"--kafka-settings=sasl.oauthbearer.clock.skew.seconds=soon": "expected an integer",
	} {
		if _, err := read(file, flag); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flag, err, want)
		}
	}
}

func TestConsoleSettingsAcceptRabbitMQNames(t *testing.T) {
	read := func(settings string) (oauth.Settings, error) {
		var from source
		cmd := &cobra.Command{}
		from.flags(cmd)
		args := []string{"--oauth-issuer=https://idp.invalid", "--oauth-resource-server-id=rabbitmq"}
		for setting := range strings.FieldsSeq(settings) {
			args = append(args, "--amqp-settings=management."+setting)
		}
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		c, err := from.read()
		return c.OAuth, errors.Join(err, c.check())
	}
	const enabled = "oauth_enabled=true oauth_client_id=ui "
	s, err := read(enabled + "oauth_scopes=openid oauth_disable_basic_auth=false oauth_authorization_endpoint_params.audience=a")
	if err != nil || s.ConsoleClientID != "ui" || s.ConsoleScopes != "openid" || !s.ConsolePasswordForm ||
		!reflect.DeepEqual(s.ConsoleAuthorizationParams, []string{"audience=a"}) {
		t.Errorf("code flow: got %+v, %v", s, err)
	}
	s, err = read(enabled + "disable_basic_auth=true oauth_initiated_logon_type=idp_initiated oauth_provider_url=https://portal.invalid")
	if err != nil || s.ConsolePortalURL != "https://portal.invalid" || s.ConsoleClientID != "" || !s.DisableBasicAuth {
		t.Errorf("portal: got %+v, %v", s, err)
	}
	if s, err = read("oauth_enabled=false oauth_client_id=ui"); err != nil || s.SingleSignOn() {
		t.Errorf("disabled: got %+v, %v", s, err)
	}
	for settings, want := range map[string]string{
		"oauth_enabled=true":                                    "requires a client ID",
		enabled + "oauth_client_secret=hunter2":                 "console-client-secret-file",
		enabled + "oauth_response_type=token":                   "only the authorization code flow",
		enabled + "oauth_authorization_endpoint_params.state=1": "sets it itself",
		enabled + "oauth_initiated_logon_type=idp_initiated":    "requires the portal's URL",
	} {
		if _, err := read(settings); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}
