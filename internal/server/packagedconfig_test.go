package server

import (
	"maps"
	"testing"
)

func TestEnvironmentFileIsParsedAsBySystemd(t *testing.T) {
	got := parseEnvironment("# A=0\n; A=0\n\nA=1\nA = 2 \nB='x \"y\"'\nC=\"a=\\\"b,c\\\"\"\nD=one,\\\ntwo\nE=\ninvalid\n")
	want := map[string]string{"A": "2", "B": `x "y"`, "C": `a="b,c"`, "D": "one,two", "E": ""}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
