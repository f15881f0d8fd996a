package auth

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// commandLine is the arguments of a trine command that is suggested to an operator. Clients choose the names in it,
// so no name may change the meaning of the command, either for the shell or for trine.
type commandLine []string

// subcommandWords is the length of "trine acl allow", after which the operands are inserted.
const subcommandWords = 3

// argumentBytesMax bounds the names for which a command is suggested.
const argumentBytesMax = 512

func command(subcommand string, flags ...string) commandLine {
	return slices.Concat([]string{"trine"}, strings.Fields(subcommand), flags)
}

// operands adds positional arguments. If one looks like a flag, they all follow "--".
func (c commandLine) operands(first string, more ...string) commandLine {
	all := append([]string{first}, more...)
	if slices.ContainsFunc(all, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		return slices.Concat(c, []string{"--"}, all)
	}
	return slices.Insert(c, subcommandWords, all...)
}

var needsNoQuotes = regexp.MustCompile(`^[A-Za-z0-9_./:@%+,-][A-Za-z0-9_./:@%+,=-]*$`)

// String returns the command for a POSIX shell, or "" if an argument is too long or cannot be displayed.
func (c commandLine) String() string {
	hidden := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
	words := make([]string, len(c))
	for i, arg := range c {
		if len(arg) > argumentBytesMax || strings.ContainsFunc(arg, hidden) {
			return ""
		}
		if words[i] = arg; !needsNoQuotes.MatchString(arg) {
			words[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// aclCommand returns a subcommand of `trine acl` for the user and the resource of an ACL.
func aclCommand(subcommand string, a *ACL, flags ...string) commandLine {
	resource := []string{"--" + a.ResourceType, a.Name}
	switch {
	case a.ResourceType == AnyResource:
		resource = []string{"--resource-type", AnyResource}
	case a.ResourceType == string(Cluster):
		resource = resource[:1]
	case a.Pattern != Literal:
		resource[1] += Wildcard
	case strings.HasSuffix(a.Name, Wildcard):
		resource = append(resource, "--literal")
	}
	user := a.User
	if strings.HasPrefix(user, "User:") { // trine acl removes this prefix once
		user = "User:" + user
	}
	return command("acl "+subcommand, append(resource, flags...)...).operands(user)
}

func allowCommand(a *ACL) commandLine {
	if a.ResourceType == string(Group) && a.Operation == string(Read) ||
		a.ResourceType == Transaction.ACLName() && a.Operation == string(Write) {
		return aclCommand("allow", a) // the default operation
	}
	return aclCommand("allow", a, "--operation", a.Operation)
}

func deleteCommand(a *ACL) commandLine {
	return aclCommand("delete", a, "--effect", string(a.Effect), "--operation", a.Operation, "--host", a.Host)
}
