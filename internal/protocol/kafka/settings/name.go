package settings

// WrongName says why a name is no topic's, or "".
func WrongName(name string) string {
	switch {
	case name == "":
		return "the empty string is not allowed"
	case name == "." || name == "..":
		return "'.' or '..' is not allowed"
	case len(name) > 249:
		return "the length of '" + name + "' is longer than the max allowed length 249"
	}
	for _, c := range []byte(name) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_',
			c == '-':
		default:
			return "'" + name + "' contains one or more characters other than ASCII " +
				"alphanumerics, '.', '_' and '-'"
		}
	}
	return ""
}
