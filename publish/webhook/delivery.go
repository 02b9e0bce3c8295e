package webhook

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
)

// private matches the names of headers that may hold a credential, a signature, or a URL with either.
var private = regexp.MustCompile(`(?i)authoriz|authenticat|(^|[-_])(o?auth|sig)($|[-_])|signature|hmac|token|jwt|assertion|oidc|` +
	`secret|passw|credential|cookie|session|(api|access|functions|subscription)[-_]?key|^referer$|original[-_](ur[il]|path)`)

// isBinary reports whether a request is an event in binary mode.
func isBinary(header http.Header) bool {
	return header.Get(prefix+"specversion") != "" && !cloudevents.IsStructured(strings.TrimSpace(header.Get("Content-Type")))
}

// deliveryOf converts a request, except for the topic.
func deliveryOf(header http.Header, body []byte) receive.Delivery {
	d := receive.Delivery{ID: header.Get(idHeader), Body: body}
	if isBinary(header) {
		d.Attributes = attributesOf(header)
	} else {
		d.Attributes = attributesOf(http.Header{"Content-Type": header.Values("Content-Type")})
	}
	for _, name := range slices.Sorted(maps.Keys(header)) {
		describesMessage := name == idHeader || name == "Content-Type" || name == "Content-Encoding"
		if describesMessage || !isReserved(name) && !private.MatchString(name) {
			for _, value := range header[name] {
				d.Headers = append(d.Headers, cloudevents.Attribute{Name: name, Value: value})
			}
		}
	}
	return d
}

// useSignedID replaces the attribute id by a UUID that depends only on webhook-id. For a [Publisher]'s
// request the two are equal. Inboxes store the result, so it must never change.
func useSignedID(d *receive.Delivery) {
	first, _, _ := strings.Cut(d.ID, "-replay-")
	id, err := uuid.Parse(first)
	if err != nil {
		id = uuid.NewSHA1(uuid.NameSpaceURL, []byte("webhook-id:"+d.ID))
	}
	for i := range d.Attributes {
		if d.Attributes[i].Name == "id" {
			d.Attributes[i].Value, d.UniqueID = id.String(), true // the source is not signed
		}
	}
}
