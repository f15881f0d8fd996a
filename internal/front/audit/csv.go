package audit

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// CSVHeader is the first line of an export. Without the byte order mark, Excel would not read the file as UTF-8.
const CSVHeader = "\ufeffid,time,node,user,auth_backend,address,protocol,operation,vhost,object,outcome,reason,count,details\n"

// AppendCSV appends r as one line with the columns of CSVHeader. No cell is a formula for a spreadsheet.
func (r *Record) AppendCSV(b []byte) []byte {
	for _, cell := range []string{r.ID, r.Time.UTC().Format("2006-01-02T15:04:05.000Z"), strconv.Itoa(int(r.Node)), r.User, r.Backend,
		r.Address, r.Protocol, r.Operation, r.Object.VHost, r.Object.Name, string(r.Outcome), r.Reason, strconv.Itoa(max(r.Count, 1)),
		r.DetailText()} {
		b = append(b, '"')
		b = append(b, strings.ReplaceAll(withoutFormulas(cell), `"`, `""`)...)
		b = append(b, '"', ',')
	}
	b[len(b)-1] = '\n'
	return b
}

// formulaStart matches the beginning of a formula, also in full-width characters. In many locales, a spreadsheet splits
// lines at semicolons instead of commas, so a cell can also begin after a semicolon.
var formulaStart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|;)([\pZ"]*[=+\-@＝＋－＠])`) })

// withoutFormulas puts an apostrophe before each formula, and replaces control characters.
func withoutFormulas(cell string) string {
	cell = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return utf8.RuneError
	}, cell)
	if !strings.ContainsAny(cell, "=+-@＝＋－＠") {
		return cell
	}
	return formulaStart().ReplaceAllString(cell, "$1'$2")
}
