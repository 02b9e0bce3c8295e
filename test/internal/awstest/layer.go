package awstest

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/smithy-go"
)

// A Request is what a fault can decide by.
type Request struct {
	// Key is the access key id, and Action the API's name for the request.
	Key, Action string
	// Name is the queue or topic.
	Name string
	// Entry is true for one entry of a batch that sends. The whole request has passed by then.
	Entry bool
}

// A Fault returns the error code with which to refuse a request or an entry, or "". Calls do not overlap.
type Fault func(Request) (code string)

type layer struct {
	moto  Client
	proxy *httputil.ReverseProxy
	// turn lets one request at a time reach moto, which otherwise gives a message to two receivers.
	turn sync.Mutex

	mu     sync.Mutex // guards the rest, and is not held while moto works
	faults []Fault
	queues map[string]*queue
	raw    map[string]bool      // the topics with a raw subscription
	feeds  map[string][]string  // the queues of each topic
	seen   map[string]time.Time // by service, name and duplicate id
}

func newLayer(address string, moto Client) *layer {
	return &layer{
		moto: moto, proxy: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address}),
		queues: make(map[string]*queue), raw: make(map[string]bool), feeds: make(map[string][]string), seen: make(map[string]time.Time),
	}
}

// Inject adds a fault, which sees all later requests.
func (l *layer) Inject(f Fault) { l.with(func() { l.faults = append(l.faults, f) }) }

func (l *layer) with(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *layer) fault(r Request) (refused *refusal) {
	l.with(func() {
		for _, f := range l.faults {
			if code := f(r); code != "" && refused == nil {
				refused = refuse(code, "The test has asked for this.")
			}
		}
	})
	return refused
}

// A refusal is an error of a request or of an entry.
type refusal struct {
	ID            string `json:"Id" xml:"Id,omitempty"`
	Code, Message string
	SenderFault   bool
}

func refuse(code, message string) *refusal {
	return &refusal{Code: code, Message: message, SenderFault: code != "InternalError"}
}

func (r *refusal) Error() string { return r.Code + ": " + r.Message }

func (l *layer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	var request Request
	request.Key, _, _ = strings.Cut(credential, "/")
	if action, ok := strings.CutPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."); ok {
		request.Action = action
		l.serveSQS(w, r, request, body)
	} else {
		l.serveSNS(w, r, request, body)
	}
}

func (l *layer) serveSQS(w http.ResponseWriter, r *http.Request, request Request, body []byte) {
	var common struct {
		QueueURL, QueueName string
		Attributes          map[string]string
	}
	var answer any
	err := json.Unmarshal(body, &common)
	request.Name = path.Base(common.QueueURL + common.QueueName)
	refused := l.fault(request)
	switch {
	case err != nil:
	case refused != nil:
		err = refused
	case request.Action == "SendMessageBatch":
		answer, err = l.sendToQueue(r.Context(), request, body)
	case request.Action == "ReceiveMessage":
		answer, err = l.receive(r.Context(), request.Name, body)
	case request.Action == "DeleteMessageBatch":
		answer, err = l.remove(r.Context(), request.Name, body)
	case request.Action == "ChangeMessageVisibilityBatch":
		answer, err = l.extend(request.Name, body)
	case request.Action == "SendMessage" || request.Action == "DeleteMessage" || request.Action == "ChangeMessageVisibility":
		err = errUnchecked
	default:
		l.pass(w, r, func() {
			if request.Action == "DeleteQueue" {
				delete(l.queues, request.Name)
			}
			if limit, err := strconv.Atoi(common.Attributes["MaximumMessageSize"]); err == nil {
				l.queue(request.Name).maxBytes = limit
			}
		})
		return
	}
	w.Header().Set("Content-Type", "application/x-amz-json-1.0")
	if err != nil {
		refused := fail(w, err)
		answer = map[string]string{"__type": "com.amazonaws.sqs#" + refused.Code, "message": refused.Message}
	}
	_ = json.NewEncoder(w).Encode(answer) // the client may be gone
}

func (l *layer) serveSNS(w http.ResponseWriter, r *http.Request, request Request, body []byte) {
	last := func(arn string) string { return arn[strings.LastIndex(arn, ":")+1:] }
	var answer any
	form, err := url.ParseQuery(string(body))
	request.Action, request.Name = form.Get("Action"), last(form.Get("TopicArn"))
	refused := l.fault(request)
	switch {
	case err != nil:
	case refused != nil:
		err = refused
	case request.Action == "PublishBatch":
		answer, err = l.sendToTopic(r.Context(), request, form)
	case request.Action == "Publish":
		err = errUnchecked
	default:
		l.pass(w, r, func() {
			if request.Action == "Subscribe" {
				l.feeds[request.Name] = append(l.feeds[request.Name], last(form.Get("Endpoint")))
				l.raw[request.Name] = l.raw[request.Name] || bytes.Contains(body, []byte("RawMessageDelivery"))
			}
		})
		return
	}
	w.Header().Set("Content-Type", "text/xml")
	if err != nil {
		answer = struct {
			XMLName xml.Name `xml:"ErrorResponse"`
			Error   *refusal
		}{Error: fail(w, err)}
	}
	_ = xml.NewEncoder(w).Encode(answer) // the client may be gone
}

var errUnchecked = refuse("InvalidAction", "The strict layer checks only batches.")

// pass hands a request to moto as it is. If that succeeds, it calls note with the mutex held.
func (l *layer) pass(w http.ResponseWriter, r *http.Request, note func()) {
	answer := httptest.NewRecorder()
	l.turn.Lock()
	l.proxy.ServeHTTP(answer, r.WithContext(context.WithoutCancel(r.Context())))
	if answer.Code == http.StatusOK {
		l.with(note)
	}
	l.turn.Unlock()
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	_, _ = answer.Body.WriteTo(w) // the client may be gone
}

// fail writes the status of an error, which is the layer's or moto's.
func fail(w http.ResponseWriter, err error) *refusal {
	refused, ok := errors.AsType[*refusal](err)
	if answer, answered := errors.AsType[smithy.APIError](err); answered {
		refused = refuse(answer.ErrorCode(), answer.ErrorMessage())
	} else if !ok {
		refused = refuse("InternalError", err.Error())
	}
	if refused.SenderFault {
		w.WriteHeader(http.StatusBadRequest)
	} else {
		w.WriteHeader(http.StatusInternalServerError)
	}
	return refused
}
