package frozen

import (
	"testing"
	"time"
)

func TestParseExpiry(t *testing.T) {
	want := time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, value := range []string{
		FormatExpiry(want), "2027-01-02t03:04:05.000z", "2027-01-02T04:04:05+01:00", "2027-01-02 04:04:05+01", "2027-01-02T08:34:05+0530", "2027-01-01 22:04:05.0000000 -05:00",
	} {
		if got := ParseExpiry(value); !got.Equal(want) {
			t.Errorf("ParseExpiry(%q) = %v, want %v", value, got, want)
		}
	}
	for _, value := range []string{"", "soon", "1798859045", "2027-01-02T03:04:05.123", "2027-13-02T03:04:05Z", "ıııııııııı"} {
		if got := ParseExpiry(value); !got.IsZero() {
			t.Errorf("ParseExpiry(%q) = %v, want no deadline", value, got)
		}
	}
}
