package input

import (
	"encoding/base64"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const testLimit = 1 << 16

// readers are the readers of files. Each returns what it has understood.
var readers = map[string]func(io.Reader) (any, error){
	"enqueue": func(in io.Reader) (any, error) { return readMessages(in) },
	"edit":    func(in io.Reader) (any, error) { return readCorrections(in) },
}

func readMessages(in io.Reader) (all []outbox.Message, err error) {
	for m, err := range Messages(in, testLimit) {
		if err != nil {
			return all, err
		}
		all = append(all, m.Message)
	}
	return all, nil
}

func readCorrections(in io.Reader) (all []Correction, err error) {
	l, err := NewListing(in, testLimit)
	if err != nil {
		return nil, err
	}
	for c, err := range l.All() {
		if err != nil {
			return all, err
		}
		all = append(all, c)
	}
	return all, nil
}

// Both are messages for enqueue and for edit. No error may show the word private.
const (
	firstData  = `[1.0, "private 上😀�"]`
	first      = `{"id":"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11","data":` + firstData + `}`
	secondHead = `{"id":"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a12","data":`
	second     = secondHead + `"private é"}`
	clean      = first + "\n" + second + "\n"
)

func replaced(old, with string) string { return strings.ReplaceAll(clean, old, with) }

func TestFilesAsTheyAreSaved(t *testing.T) {
	t.Parallel()
	const same = ""
	for _, test := range []struct{ name, file, line, cause string }{
		{"byte order mark", "\ufeff" + clean, same, ""},
		{"joined files", "\ufeff" + first + "\r\n\ufeff" + second + "\x1a", same, ""},
		{"joined files without line ends", first + "\ufeff" + second, same, ""},
		{"UTF-16LE", cmdtest.UTF16("\ufeff"+clean, false), same, ""},
		{"UTF-16BE", cmdtest.UTF16("\ufeff"+clean, true), same, ""},
		{"CRLF", replaced("\n", "\r\n"), same, ""},
		{"CR", replaced("\n", "\r"), same, ""},
		{"no line ends", first + second, same, ""},
		{"blanks", "\n\t" + replaced("\n", " \t\u00a0\n\n\f"), same, ""},
		{"blanks beyond the limit", first + strings.Repeat("\n", 2*testLimit) + second, same, ""},
		{"jq --seq", replaced("{", "\x1e{"), same, ""},
		{"indented", strings.NewReplacer("{", "{\n\t", `",`, "\",\n\t", "}", "\n}").Replace(clean), same, ""},
		{"first field beside the brace", replaced(`",`, "\",\n "), same, ""},
		{"json_agg", "[" + first + ", \n " + second + "]\n", same, ""},
		{"several arrays", "[]\n[" + first + "][" + second + "]", same, ""},
		{"an object and an array", first + "[" + second + "]", same, ""},

		{"UTF-16LE without a mark", cmdtest.UTF16(clean, false), "line 1", "UTF-16 without a byte order mark"},
		{"UTF-16BE without a mark", cmdtest.UTF16(clean, true), "line 1", "UTF-16 without a byte order mark"},
		{"UTF-32", "\xff\xfe\x00\x00{\x00\x00\x00", "line 1", "UTF-32"},
		{"half a surrogate pair", strings.Replace(cmdtest.UTF16("\ufeff"+replaced("�", ""), false), "\xe9\x00", "\x3d\xd8", 1), "line 2", "not valid UTF-16"},
		{"half a unit", cmdtest.UTF16("\ufeff"+first+"\n", false) + "{", "line", "not valid UTF-16"},
		{"Latin-1", replaced("é", "\xe9"), "line 2", "not valid UTF-8"},
		{"Latin-1 after a mark", "\ufeff" + replaced("é", "\xe9"), "line 2", "not valid UTF-8"},
		{"padded with zeros", clean + "\x00\x00\x00", "line 3", "zero byte"},
		{"curly quotes", replaced(`"private é"`, "“private”"), "line 2", "column 53: it has curly"},
		{"Python's repr", replaced(`"`, "'"), "line 1", "single quotes"},
		{"Python's NaN", replaced("1.0", "NaN"), "line 1", "at line 1, column 54: a value is missing, or is a word that JSON lacks"},
		{"Windows path", replaced(" é", `\data`), "line 2", "a backslash begins no escape"},
		{"decimal point alone", replaced("1.0", "1."), "line 1", "misspelled"},
		{"comma before a brace", replaced("1.0", `{"a":1,}`), "line 1", "a comma is too many"},
		{"colon missing", replaced(`"data":`, `"data" `), "line 1", "a colon is missing"},
		{"jq -C", replaced("{", "\x1b[1;39m{"), "line 1", "color codes"},
		{"gzip", "\x1f\x8b\x08", "line 1", "compressed"},
		{"no-break space", replaced(", ", ",\u00a0"), "line 1", "no-break"},
		{"payload with a mark", replaced("[", "[\ufeff"), "line 1", "byte order mark within a value"},
		{"comment", first + "\r// private\r" + second, "line 2", "comment"},
		{"wrapped by sqlcmd", replaced(" é", "\r\n é"), "line 2", "line ends within a value"},
		{"tab in a string", replaced(" é", "\t"), "line 2", "tab within a string"},
		{"COPY of a quote", secondHead + `["a \\"private\\""]}`, "line 1", "backslashes seem to be doubled"},
		{"COPY of json_agg", "[" + first + `, \n ` + second + "]", "line 1", "backslashes seem to be doubled"},
		{"mysql without --raw", replaced(`"data":"private é"`, `"data_base64":"AAAA\\nAAAA"`), "line 2", "mysql --raw"},
		{"column name", "private\n" + clean, "line 1", "is not a"},
		{"brace missing", "\r\n" + strings.TrimSuffix(first, "}") + "\r\n" + second, "line 2", "at line 3, column 1: a comma or } is missing"},
		{"brace too many", clean + "}", "line 3", "is not a"},
		{"comma missing", "[" + clean + "]", "line 2", "a comma or ] is missing"},
		{"comma too many", "[" + first + ",\n]", "line 2", "nothing follows the last comma"},
		{"cut in a value", first + "\n" + secondHead + "\n[\n\"private", "line 2", "ends too early"},
		{"cut in an array", "[" + first + ",\n" + second, "line 2", "ends too early"},
		{"field twice", replaced(`é"`, `é","data":null`), "line 2", `"data" is given twice`},
	} {
		for name, read := range readers {
			want, err := read(strings.NewReader(clean))
			if err != nil || reflect.ValueOf(want).Len() != 2 {
				t.Fatalf("%s reads the clean file as %v, %v", name, want, err)
			}
			for _, in := range []io.Reader{strings.NewReader(test.file), iotest.OneByteReader(strings.NewReader(test.file))} {
				got, err := read(in)
				says := fmt.Sprint(err)
				switch {
				case test.line == same && (err != nil || !reflect.DeepEqual(got, want)):
					t.Errorf("%s, %s: got %v, %v; want the same as from the clean file", name, test.name, got, err)
				case !strings.HasPrefix(says, test.line) || !strings.Contains(says, test.cause) || strings.Contains(says, "private"):
					t.Errorf("%s, %s: got %v; want %s and %q, without the payload", name, test.name, err, test.line, test.cause)
				}
			}
		}
	}
}

func TestPayloadKeepsItsBytes(t *testing.T) {
	t.Parallel()
	for _, data := range []string{firstData, "{\n  \"a\": {\n    \"b\": 1e3\n  }\n}", "[\r\n\t\"\\/\\u00e9\"\r\n]", `"\ud800"`, "null", "-0.0"} {
		for _, form := range []string{`{"data":%s}`, "{\n\"data\": %s\n}", `[{"data":%s,"data_base64":null}]`} {
			got, err := readMessages(strings.NewReader(fmt.Sprintf(form, data)))
			if err != nil || len(got) != 1 || string(got[0].Payload) != data {
				t.Errorf("%q in %q: got %v, %v", data, form, got, err)
			}
		}
	}
}

func TestExports(t *testing.T) {
	t.Parallel()
	deadline := time.Date(2090, 1, 31, 15, 4, 5, 5e8, time.UTC)
	long := []byte(strings.Repeat("\xff", 60))
	inLines := base64.StdEncoding.EncodeToString(long[:57]) + `\n` + base64.StdEncoding.EncodeToString(long[57:])
	exports := map[string]outbox.Message{
		`"data":null`:                                       {Payload: []byte("null")},
		`"data":null,"data_base64":null`:                    {Payload: []byte("null")},
		`"data_base64":null,"data":1`:                       {Payload: []byte("1")},
		`"data_base64":"AP8=","data":null`:                  {Payload: []byte{0, 255}},
		`"data":null,"data_base64":""`:                      {Payload: []byte{}},
		`"data_base64":"` + inLines + `"`:                   {Payload: long},
		`"data_base64":"\/\/\/\/\r\n"`:                      {Payload: long[:3]},
		`"headers":{"a": null, "b": ""}`:                    {Headers: map[string]string{"b": ""}},
		`"revision":3.00`:                                   {Revision: 3},
		`"expires_at":"2090-01-31T15:04:05.5+00:00"`:        {Deadline: deadline},
		`"expires_at":"2090-01-31 16:04:05.500000+01:00"`:   {Deadline: deadline},
		`"expires_at":"2090-01-31 16:04:05.5000000 +01:00"`: {Deadline: deadline},

		`"expires_in":null,"expires_at":"2090-01-31T15:04:05.5Z"`: {Deadline: deadline},
	}
	for _, name := range fieldNames {
		if name != "data" {
			exports[`"`+name+`": null`] = outbox.Message{}
		}
	}
	for fields, want := range exports {
		got, err := readMessages(strings.NewReader("{" + fields + "}"))
		if err != nil || !reflect.DeepEqual(got, []outbox.Message{want}) {
			t.Errorf("%s: got %+v, %v; want %+v", fields, got, err, want)
		}
	}
	for fields, cause := range map[string]string{
		`"key":42`:                  "cast its column to text",
		`"headers":"{\"a\":\"b\"}"`: "cast its column to JSON",
		`"expires_at":"2090-01-31 15:04:05.000000"`: "has no offset from UTC",
		`"data_base64":"\\x6162"`:                   "is not base64",
		`"data_base64":"base64:type15:YWI="`:        "is not base64",
		`"available_in":"00:01:30"`:                 "is not a duration",
		`"revision":1.0e1`:                          "is not a whole number",
		`"created_at":null`:                         "is unknown",
	} {
		if _, err := readMessages(strings.NewReader("{" + fields + "}")); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%s: got %v, want %q", fields, err, cause)
		}
	}
}

func TestPositions(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"{}\n\n{}\n":    "lines 1-1, lines 1-3",
		"{\n}\r\n{\r}":  "lines 1-2, lines 1-4",
		"[{},\n{}]":     "objects 1-1, objects 1-2",
		"{}\n{} {}\n{}": "lines 1-1, objects 1-2, objects 1-3, objects 1-4",
	} {
		var got []string
		for m := range Messages(strings.NewReader(text), testLimit) { //nolint:errcheck // only the positions matter
			got = append(got, m.At.From(Position{}))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%q: got %q, want %s", text, got, want)
		}
	}
}

// endless repeats its text, and counts the bytes that were read.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.read%len(e.text):])
	e.read += n
	return n, nil
}

func TestEndlessValueIsRefused(t *testing.T) {
	t.Parallel()
	for _, test := range [][2]string{{`"`, "x"}, {"[", "1,\n"}, {"[", " "}, {"1", "0"}} {
		for name, read := range readers {
			rest := &endless{text: test[1]}
			_, err := read(io.MultiReader(strings.NewReader(clean+secondHead+test[0]), rest))
			if says := fmt.Sprint(err); !strings.HasPrefix(says, "line 3") || !strings.Contains(says, "--max-payload") || rest.read > 2*testLimit {
				t.Errorf("%s, %q: got %v after %d bytes", name, test, err, rest.read)
			}
		}
	}
}

func TestLongArrayTakesNoMemory(t *testing.T) {
	const count, size = 1000, 10_000
	in := io.MultiReader(strings.NewReader("["), &endless{text: `{"data":"` + strings.Repeat("x", size) + `"},`})
	var heap []int
	n := 0
	for _, err := range Messages(in, testLimit) {
		if err != nil {
			t.Fatal(err)
		}
		if n%count == 0 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&stats)
			heap = append(heap, int(stats.HeapAlloc))
		}
		if n++; n > count {
			break
		}
	}
	if grown := heap[1] - heap[0]; grown > count*size/10 {
		t.Errorf("%d bytes of input made the heap grow by %d", count*size, grown)
	}
}

// pipe delivers a piece at a time, and counts them.
type pipe struct {
	pieces []string
	given  int
}

func (p *pipe) Read(b []byte) (int, error) {
	if p.given == len(p.pieces) {
		return 0, io.EOF
	}
	p.given++
	return copy(b, p.pieces[p.given-1]), nil
}

func TestMessageDoesNotWaitForTheNext(t *testing.T) {
	t.Parallel()
	for _, pieces := range [][]string{
		{first + "\n", second + "\n"},
		{first, second},
		{"[" + first, "," + second, "]"},
		{cmdtest.UTF16("\ufeff"+first, false), cmdtest.UTF16(second, false)},
	} {
		in, n := &pipe{pieces: pieces}, 0
		for _, err := range Messages(in, testLimit) {
			if n++; err != nil || in.given != n {
				t.Errorf("%q: message %d came after %d pieces, with %v", pieces, n, in.given, err)
			}
		}
		if n != 2 {
			t.Errorf("%q: got %d messages, want 2", pieces, n)
		}
	}
}
