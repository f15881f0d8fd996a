package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/node/secret"
	"trine/internal/util/textfile"
)

// serviceAccountDir is where Kubernetes mounts a pod's credentials.
const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// kubernetesSecretCommand returns `trine secret kubernetes`.
func kubernetesSecretCommand() *cobra.Command {
	var username string
	cmd := &cobra.Command{
		Use:   "kubernetes NAME KEY",
		Short: "Generate a secret in a Kubernetes Secret, unless that exists",
		Long: "Create the immutable Kubernetes Secret NAME with a random value for KEY. An existing Secret is not changed.\n" +
			"The Helm chart runs this command in a pod whose service account may create Secrets in its namespace.",
		Example: "  trine secret kubernetes trine-cluster secret",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
			if host == "" {
				return errors.New("this command must run in a Kubernetes pod, but KUBERNETES_SERVICE_HOST is not set")
			}
			data := map[string]string{args[1]: secret.New()}
			if username != "" {
				data["username"] = username
			}
			created, err := createKubernetesSecret(cmd.Context(), net.JoinHostPort(host, port), args[0], data)
			switch {
			case err != nil:
				return fmt.Errorf("failed to create Secret %q: %w", args[0], err)
			case created:
				fmt.Fprintf(cmd.OutOrStdout(), "Created Secret %q.\n", args[0])
			default:
				fmt.Fprintf(cmd.OutOrStdout(), "Secret %q already exists.\n", args[0])
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&username, "username", "", "value of an additional key named username")
	return cmd
}

// createKubernetesSecret creates a Secret in the pod's namespace, and reports false if it already exists. The Secret
// has no labels and no owner, so that no deployment tool deletes it.
func createKubernetesSecret(ctx context.Context, apiServer, name string, data map[string]string) (created bool, err error) {
	token, tokenErr := textfile.Read(filepath.Join(serviceAccountDir, "token"), textfile.SmallMax)
	namespace, namespaceErr := textfile.Read(filepath.Join(serviceAccountDir, "namespace"), textfile.SmallMax)
	ca, caErr := textfile.ReadPEM(filepath.Join(serviceAccountDir, "ca.crt"))
	body, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name},
		"immutable": true, "stringData": data})
	if err := cmp.Or(tokenErr, namespaceErr, caErr, err); err != nil {
		return false, err
	}
	url := fmt.Sprintf("https://%s/api/v1/namespaces/%s/secrets", apiServer, bytes.TrimSpace(namespace))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return false, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Content-Type", "application/json")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client := http.Client{Timeout: 30 * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}}
	response, err := client.Do(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusCreated || response.StatusCode == http.StatusConflict {
		return response.StatusCode == http.StatusCreated, nil
	}
	var status struct{ Message string }
	_ = json.NewDecoder(io.LimitReader(response.Body, 1<<16)).Decode(&status) // the HTTP status is reported without it
	return false, fmt.Errorf("the API server responded with %s: %s", response.Status, status.Message)
}
