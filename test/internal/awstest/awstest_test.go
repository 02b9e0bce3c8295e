package awstest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

// If the layer loses moto's answer to a receive, the messages stay hidden for hours.
func TestAnswerBeginsBeforeTheRequestEnds(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		_ = control.Flush()
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			_, _ = io.WriteString(w, `{"Messages":[{"MessageId":"1"}]}`)
		}
	}))
	defer server.Close()
	large := strings.Repeat("x", 16<<20) // more than the sockets buffer
	answer, err := NewClient(server.Listener.Addr().String()).SQS.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: &large})
	if err != nil {
		t.Fatal(err)
	}
	if len(answer.Messages) != 1 {
		t.Errorf("got %d messages, want 1", len(answer.Messages))
	}
}
