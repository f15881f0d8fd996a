//go:build full

package main

import "testing"

func TestScriptsThatUseTheShell(t *testing.T) { runScripts(t, true) }
