package backup

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
)

func TestKeepErrorDependsOnStatusAndNotOnText(t *testing.T) {
	for want, err := range map[string]error{
		"check that their clocks":  fmt.Errorf("keep: %w", &auth.StatusError{Node: 2, Code: http.StatusUnauthorized}),
		"did not respond":          &auth.StatusError{Node: 2, Code: http.StatusNotFound},
		"did not respond: a proxy": errors.New("a proxy answered 404"),
	} {
		if got := keepError(core.NodeInfo{}, err); !strings.Contains(got.Error(), want) {
			t.Errorf("%v: got %v, want %q", err, got, want)
		}
	}
}
