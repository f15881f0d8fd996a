package topickey

// namespaceDot returns the position of the dot in the Sparkplug namespace, such as spBv1.0, with which s starts. It
// returns -1 if s has no such namespace with the given spelling of the dot, followed by the separator.
func namespaceDot[T string | []byte](s T, dot string, separator byte) int {
	const major = len("spBv")
	if len(s) <= major || s[0] != 's' || s[1] != 'p' || s[2] != 'A' && s[2] != 'B' || s[3] != 'v' {
		return -1
	}
	at := skipDigits(s, major)
	minor := at + len(dot)
	if at == major || minor > len(s) || string(s[at:minor]) != dot {
		return -1
	}
	if end := skipDigits(s, minor); end == minor || end == len(s) || s[end] != separator {
		return -1
	}
	return at
}

func skipDigits[T string | []byte](s T, i int) int {
	for i < len(s) && '0' <= s[i] && s[i] <= '9' {
		i++
	}
	return i
}

// respell replaces the dot of the namespace in s, and reports whether s has one. See namespaceDot.
func respell(s, dot string, separator byte, replacement string) (string, bool) {
	at := namespaceDot(s, dot, separator)
	if at < 0 {
		return s, false
	}
	return s[:at] + replacement + s[at+len(dot):], true
}

// withNamespace restores the dot of a key's namespace in path, which is that key with slashes instead of dots.
func withNamespace(key, path string) string {
	for _, dot := range [...]string{".", sparkplugDot} {
		if at := namespaceDot(key, dot, '.'); at >= 0 {
			return path[:at] + "." + path[at+len(dot):]
		}
	}
	return path
}
