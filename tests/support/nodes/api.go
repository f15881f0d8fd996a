package nodes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

// API calls the HTTP API of the first node. See the function [API].
func (c *Cluster) API(method, user, path string, body, answer any) error {
	return API(c.Hosts[0], method, user, path, body, answer)
}

// API calls the HTTP API of Trine or RabbitMQ at host, as a user (NAME:PASSWORD). It sends a string body unchanged,
// and any other body as JSON. The body and the answer may be nil.
func API(host, method, user, path string, body, answer any) error {
	text, isText := body.(string)
	if !isText && body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			return err
		}
		text = string(encoded)
	}
	r, err := http.NewRequest(method, "http://"+host+":15672/api/"+path, strings.NewReader(text))
	if err != nil {
		return err
	}
	name, password, _ := strings.Cut(user, ":")
	r.SetBasicAuth(name, password)
	r.Header.Set("Content-Type", "application/json")
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err == nil && a.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, a.Status, b)
	}
	if err == nil && answer != nil {
		err = json.Unmarshal(b, answer)
	}
	return err
}

// AllPermissions is the body of a request that grants every permission in a virtual host.
const AllPermissions = `{"configure":".*","write":".*","read":".*"}`

// CreateVHost creates a virtual host at host, in which guest and the given users have every permission.
func CreateVHost(t *testing.T, host, name string, users ...string) {
	t.Helper()
	Check(t, API(host, "PUT", "guest:guest", "vhosts/"+name, "{}", nil))
	for _, user := range append([]string{"guest"}, users...) {
		Check(t, API(host, "PUT", "guest:guest", "permissions/"+name+"/"+user, AllPermissions, nil))
	}
}

// Ready returns an error unless a node's /readyz succeeds with the given query.
func (c *Cluster) Ready(node int, query string) error {
	response, err := http.Get("http://" + c.Address(node, "http") + "/readyz" + query)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return nil
}

// Shell runs a line of a shell in which $0 is trine, and gives all that it printed.
func Shell(line string) (string, error) {
	program, err := Program()
	if err != nil {
		return "", err
	}
	out, err := exec.Command("bash", "-o", "pipefail", "-c", line, program).CombinedOutput()
	return string(out), err
}
