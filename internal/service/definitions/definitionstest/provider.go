package definitionstest

import (
	"encoding/json"
	"strings"
	"testing"

	"trine/internal/service/definitions"
	"trine/internal/service/operation"
)

// Cluster is a provider under test.
type Cluster struct {
	T        testing.TB
	Provider definitions.Provider
	Settle   func() // waits until the provider has seen all changes
	Prune    bool
}

// Plan returns the steps for a JSON document.
func (c Cluster) Plan(document string) (operation.Steps, error) {
	c.T.Helper()
	r := definitions.Request{Prune: c.Prune}
	if err := json.Unmarshal([]byte(document), &r.Sections); err != nil {
		c.T.Fatal(err)
	}
	return definitions.Plan(c.T.Context(), []definitions.Provider{c.Provider}, r)
}

// Apply applies a document, checks that applying it again would change nothing, and returns the first plan.
func (c Cluster) Apply(document string) *operation.Plan {
	c.T.Helper()
	steps, err := c.Plan(document)
	if err == nil {
		err = steps.Apply(c.T.Context())
	}
	if err != nil {
		c.T.Fatal(err)
	}
	c.Settle()
	if again, err := c.Plan(document); err != nil || len(again.Plan().Changes) > 0 {
		c.T.Fatalf("second plan: got error %v and changes %+v, want neither", err, again.Plan().Changes)
	}
	return steps.Plan()
}

// Refuses checks that planning a document fails with an error that contains reason.
func (c Cluster) Refuses(document, reason string) {
	c.T.Helper()
	if _, err := c.Plan(document); err == nil || !strings.Contains(err.Error(), reason) {
		c.T.Errorf("%s: got error %v, want %q", document, err, reason)
	}
}

// Export returns the provider's document as compact JSON.
func (c Cluster) Export() string {
	c.T.Helper()
	sections, err := c.Provider.Export(c.T.Context(), definitions.Request{})
	if err != nil {
		c.T.Fatal(err)
	}
	text, _ := json.Marshal(sections) // the comparison with the expected text reveals a failure
	return string(text)
}
