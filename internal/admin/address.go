package admin

// NameTLS is the key of the HTTPS listener's address in core.NodeInfo.Addresses.
const NameTLS = "https"

// URL returns the URL of a node's console and API, given the node's addresses. It prefers HTTPS, and returns ""
// if the node has neither listener.
func URL(addresses map[string]string) string {
	if at := addresses[NameTLS]; at != "" {
		return "https://" + at
	}
	if at := addresses[Name]; at != "" {
		return "http://" + at
	}
	return ""
}
