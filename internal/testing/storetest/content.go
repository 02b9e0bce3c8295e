package storetest

import (
	"reflect"

	"github.com/outbox-suite/outbox/dialect"
)

// CheckContent moves one id through the tables several times. ViewContent must return the
// newest copy.
func (f *Fixture) CheckContent() {
	viewer, lease, m := f.Store.(dialect.ContentViewer), f.Claim(1, "me"), Message("t", "")
	none, found, err := viewer.ViewContent(f.Context(), f.DB, m.ID, true)
	f.OK(err)
	f.Is("content of an unknown id", []any{none, found}, []any{dialect.Content{}, false})
	check := func() {
		f.Helper()
		for read, payload := range map[bool][]byte{true: m.Payload, false: nil} {
			want := dialect.Content{ContentType: m.ContentType, Headers: m.Headers, Size: int64(len(m.Payload)), Payload: payload}
			if got, found, err := viewer.ViewContent(f.Context(), f.DB, m.ID, read); err != nil || !found || !reflect.DeepEqual(got, want) {
				f.Errorf("ViewContent returned %#v, %v, %v, want %#v", got, found, err, want)
			}
		}
	}
	for _, archive := range []bool{true, false} {
		for _, m.Payload = range [][]byte{{0, 255}, nil, {}, make([]byte, 2001)} {
			f.Insert(m)
			check()
			f.Park(lease, !archive, "t")
			check()
			if archive {
				f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: f.ParkedRefs("t")})
				check()
			}
			m.Headers = `{"a":"b"}`
		}
	}
}
