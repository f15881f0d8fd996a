package nodes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
)

// API asks the first node by RabbitMQ's HTTP API, as a user (NAME:PASSWORD); answer may be nil.
func (c *Cluster) API(method, user, path, body string, answer any) error {
	r, err := http.NewRequest(method, "http://"+c.Hosts[0]+":15672/api/"+path, strings.NewReader(body))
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

// Shell runs a line of a shell in which $0 is trine, and gives all that it printed.
func Shell(line string) (string, error) {
	program, err := Program()
	if err != nil {
		return "", err
	}
	out, err := exec.Command("bash", "-o", "pipefail", "-c", line, program).CombinedOutput()
	return string(out), err
}
