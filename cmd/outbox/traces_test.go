package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// collected starts a trace collector. It returns the collector's URL and a function that lists the received spans.
func collected(t *testing.T) (url string, spans func() []*tracepb.Span) {
	t.Helper()
	var mu sync.Mutex
	var all []*tracepb.Span
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var sent collector.ExportTraceServiceRequest
		if err == nil {
			err = proto.Unmarshal(body, &sent)
		}
		if err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("the collector got a request for %s (error %v), want valid spans at /v1/traces", r.URL.Path, err)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, rs := range sent.GetResourceSpans() {
			for _, attribute := range rs.GetResource().GetAttributes() {
				if attribute.GetKey() == "service.name" && attribute.GetValue().GetStringValue() != "shop-relay" {
					t.Errorf("the spans' service name is %s, want shop-relay", attribute.GetValue())
				}
			}
			for _, scope := range rs.GetScopeSpans() {
				all = append(all, scope.GetSpans()...)
			}
		}
	}))
	t.Cleanup(s.Close)
	return s.URL, func() []*tracepb.Span {
		mu.Lock()
		defer mu.Unlock()
		return all
	}
}

// setenv sets a variable for both the command and OpenTelemetry.
func setenv(s *cmdtest.Shell, name, value string) {
	s.Env[name] = value
	s.T.Setenv(name, value)
}

// The relay's span joins the producer's trace, with and without --http.
func TestRelaySendsTraces(t *testing.T) {
	for _, extra := range [][]string{nil, {"--http", "127.0.0.1:0"}} {
		t.Run(strings.Join(extra, " "), func(t *testing.T) {
			s := cmdtest.Migrated(t)
			url, spans := collected(t)
			setenv(s, "OTEL_EXPORTER_OTLP_ENDPOINT", url)
			setenv(s, "OTEL_SERVICE_NAME", "shop-relay")
			s.OK(`{"topic":"orders","key":"a","type":"order.changed","headers":{"traceparent":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}`, "enqueue")
			s.Deliver(extra...)
			var child bool
			for _, span := range spans() {
				if string(span.GetTraceId()) == "\x0a\xf7\x65\x19\x16\xcd\x43\xdd\x84\x48\xeb\x21\x1c\x80\x31\x9c" &&
					string(span.GetParentSpanId()) == "\xb7\xad\x6b\x71\x69\x20\x33\x31" {
					child = true
				}
			}
			if !child {
				t.Errorf("no span is in the producer's trace: %v", spans())
			}
		})
	}
}

func TestRelayTraceOptions(t *testing.T) {
	url, spans := collected(t)
	s := cmdtest.Migrated(t)
	setenv(s, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", url)
	relay := []string{"relay", "--publish", "stdout:", "--until-empty"}
	for name, value := range map[string]string{
		"OTEL_TRACES_EXPORTER": "zipkin", "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL": "grpc", "OTEL_RESOURCE_ATTRIBUTES": "a",
	} {
		setenv(s, name, value)
		if r := s.Run(nil, relay...); r.Code != cli.ExitOK || !strings.Contains(r.Err, "OTEL_") {
			t.Errorf("%s=%s: %v, want a warning", name, value, r)
		}
		setenv(s, name, "")
	}
	s.EnqueueKeys("orders", 1, "a")
	ca, _ := cmdtest.Authority(t)
	setenv(s, "OTEL_EXPORTER_OTLP_CERTIFICATE", ca)
	s.Fails(cli.ExitFailed, "", relay, "the endpoint has no TLS")
	for name, value := range map[string]string{"OTEL_TRACES_EXPORTER": "none", "OTEL_SDK_DISABLED": "true"} {
		s.Env[name] = value
		s.OK("", relay...)
		delete(s.Env, name)
	}
	if n := len(spans()); n > 0 {
		t.Errorf("%d spans were sent, want 0", n)
	}
}
