package server

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"trine/internal/front/auth/oauth"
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
