package timestamp

import (
	"errors"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	minute := time.Date(2030, 1, 31, 15, 4, 0, 0, time.UTC)
	for seconds, texts := range map[time.Duration][]string{
		0: {"2030-01-31T15:04Z", "2030-01-31 16:04 +01"},
		5 * time.Second: {
			"2030-01-31T15:04:05Z", "2030-01-31t15:04:05z", "2030-01-31T16:04:05+01:00", " 2030-01-31  15:04:05+00\n",
			"2030-01-31 20:34:05+05:30", "2030-01-31 11:34:05-0330", "2030-01-31T16:04:05+0100", "2030-01-31 16:04:05 +0100",
			"2030-01-31 15:04:05 UTC", "2030-01-31 16:04:05 +0100 CET", "2030-01-31 12:04:05 -0300 -03", "2030/01/31 15:04:05Z",
			"2030-01-31T16:04:05+01:00[Europe/Paris]", "Thu 2030-01-31 15:04:05 UTC", "31/Jan/2030:16:04:05 +0100",
			"Thu, 31 Jan 2030 15:04:05 GMT", "Thu Jan 31 16:04:05 2030 +0100",
		},
		5123 * time.Millisecond: {
			"2030-01-31 15:04:05.123+00", "2030-01-31 16:04:05,123+0100", "2030-01-31 10:04:05.1230000 -05:00",
			"2030-01-31 15:04:05.123 +0000 UTC m=+0.000012",
		},
	} {
		want := minute.Add(seconds)
		for _, text := range texts {
			got, err := Parse(text)
			if err != nil || !got.Equal(want) || got.Location() != time.UTC {
				t.Errorf("Parse(%q) = %v, %v; want %v", text, got, err, want)
			}
		}
	}
}

func TestParseNeverGuesses(t *testing.T) {
	for want, texts := range map[error][]string{
		ErrNoZone: {"2030-01-31 15:04:05", "2030-01-31T15:04:05.123", "2030-01-31 15:04", "2030-01-31 15:04:05 CST"},
		errNoTime: {
			"", "soon", "\xff\n\x00", "1798859045", "2030-01-31", "2030-02-30 15:04:05+00", "2030-01-31 15:04:05+99", "2030-01-31 15:04:05+010",
			"2030-01-31 03:04:05 PM +01", "2030-01-31 03:04:05 +01 PM", "2030-01-31 15:04:05 UTC+01", "2030-01-31 15:04:05+00 BC", "2030-01-31T15:04:05Z and more",
		},
	} {
		for _, text := range texts {
			got, err := Parse(text)
			if !errors.Is(err, want) || !got.IsZero() {
				t.Errorf("Parse(%q) = %v, %v; want the error %q", text, got, err, want)
			}
		}
	}
}
