package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestChartsMatchTheManual(t *testing.T) {
	for _, c := range charts {
		want, err := c.generate("..")
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join("..", c.file))
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("%s does not show the results in %s; run: bench/run charts", c.file, c.page)
		}
	}
}

func TestChartShowsTheLongestWait(t *testing.T) {
	for cell, want := range map[string]bar{
		"2.0 / 1.7 to 3.0":   {value: 3, text: "3.0 s"},
		"1.5 to 15.8 / 2.6":  {value: 15.8, text: "15.8 s"},
		"30.1 to >40 / 40.0": {value: 40, text: "over 40 s"},
		"40.0 / >40":         {value: 40, text: "over 40 s"},
		"failed":             {},
	} {
		if got := longestWait(cell); got != want {
			t.Errorf("longestWait(%q) = %+v, want %+v", cell, got, want)
		}
	}
}
