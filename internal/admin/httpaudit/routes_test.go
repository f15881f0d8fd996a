package httpaudit

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"trine/internal/front/audit"
)

func TestOperationsOfRoutesAndOfTheManualAreListed(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/RECORDS.md")
	if err != nil {
		t.Fatal(err)
	}
	used := []string{UnknownOperation, audit.Login, audit.ConsoleLogin}
	for _, r := range routes {
		used = append(used, r.operation)
	}
	for _, row := range regexp.MustCompile(`(?m)^\| [A-Z].*`).FindAll(manual, -1) {
		for _, match := range regexp.MustCompile("`([a-z-]+\\.[a-z-]+)`").FindAllSubmatch(row, -1) {
			used = append(used, string(match[1]))
		}
	}
	known := audit.Operations()
	for _, operation := range used {
		if operation != "" && !slices.Contains(known, operation) {
			t.Errorf("audit.Operations lacks %s, so a search for it gets a warning", operation)
		}
	}
}
