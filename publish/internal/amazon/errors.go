package amazon

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/internal/helpers/text"
)

// A Class is a kind of failure.
type Class int

// These are the classes.
const (
	Other      Class = iota
	Outage           // no answer, or a fault of the service
	NoLogin          // the SDK finds no credentials
	BadLogin         // credentials are refused
	Denied           // a right is missing
	Encryption       // the destination's key cannot be used
	Throttled        // a quota is used up
	Missing          // the queue or topic does not exist
	Unheard          // the topic has no subscription
	TooLarge         // a message or a request
	Oversized        // a request, as HTTP carries it
	Invalid          // a message
	Mismatch         // a parameter that is not the message's fault
)

// classes has the codes without the prefix and the suffix that only some protocols give them.
var classes = map[string]Class{
	"InternalError": Outage, "InternalFailure": Outage, "ServiceUnavailable": Outage, "UnknownError": Outage,

	"ExpiredToken": BadLogin, "InvalidClientTokenId": BadLogin, "UnrecognizedClient": BadLogin, "InvalidSecurity": BadLogin,
	"SignatureDoesNotMatch": BadLogin, "InvalidSignature": BadLogin, "IncompleteSignature": BadLogin, "RequestExpired": BadLogin,
	"MissingAuthenticationToken": BadLogin,

	"AccessDenied": Denied, "AuthorizationError": Denied, "NotAuthorized": Denied, "OptInRequired": Denied,
	"RequestThrottled": Throttled, "Throttled": Throttled, "Throttling": Throttled, "OverLimit": Throttled,
	"KmsThrottled": Throttled, "KMSThrottling": Throttled, "KMS.Throttling": Throttled,
	"QueueDoesNotExist": Missing, "NonExistentQueue": Missing, "NotFound": Missing,
	"BatchRequestTooLong": TooLarge, "InvalidMessageContents": Invalid, "ParameterValueInvalid": Invalid,
	"InvalidParameter": Mismatch, "InvalidParameterValue": Mismatch, "MissingParameter": Mismatch,
	"MissingRequiredParameter": Mismatch, "InvalidAddress": Mismatch,
	"InvalidAction": Mismatch, "UnknownOperation": Mismatch, "UnsupportedOperation": Mismatch,
}

// A Failure is the failure of a request or of one of its entries. Its text has no secret, and no request id.
type Failure struct { //nolint:errname // it reads better
	Class Class
	// Code is AWS's code in its short form, or "" if AWS has not answered.
	Code string

	text  string
	cause error
}

// ErrUnheard is the failure of an SNS topic that would accept a message and drop it.
var ErrUnheard error = &Failure{Class: Unheard, text: "it has no confirmed subscription, so SNS would drop the message"}

func (f *Failure) Error() string { return f.text }
func (f *Failure) Unwrap() error { return f.cause }

// Passing reports whether the same request may soon succeed. Refused credentials are renewed for it.
func (f *Failure) Passing() bool {
	return f.Class == Outage || f.Class == Throttled || f.Class == NoLogin || f.Class == BadLogin
}

// Classify describes an error of the SDK, which must not be nil.
func Classify(err error) *Failure {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f
	}
	if operation, ok := errors.AsType[*smithy.OperationError](err); ok {
		err = operation.Err
	}
	if strings.HasPrefix(err.Error(), "get identity: ") { // this has no type, and any code in it is another service's
		return &Failure{Class: NoLogin, text: secret.RedactProcessOutput(err).Error(), cause: err}
	}
	status := 0
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		status = response.HTTPStatusCode()
	}
	if status == http.StatusRequestEntityTooLarge { // this has no code, even from AWS
		return &Failure{Class: Oversized, text: "the encoded request is above the limit of AWS or of a proxy (HTTP 413)", cause: err}
	}
	answer, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		if unsent, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok {
			err = unsent.Err
		} else if canceled, ok := errors.AsType[*smithy.CanceledError](err); ok {
			err = fmt.Errorf("no answer: %w", canceled.Err)
		}
		return &Failure{Class: Outage, text: err.Error(), cause: err}
	}
	f := Refusal(new(answer.ErrorCode()), new(answer.ErrorMessage()), status < http.StatusInternalServerError)
	f.cause = err
	switch {
	case f.Code == "UnknownError": // as from a proxy
		f.text = fmt.Sprint("HTTP status ", status)
	case f.Class == Other && status == http.StatusForbidden:
		f.Class = Denied
	case f.Class == Other && status == http.StatusTooManyRequests:
		f.Class = Throttled
	}
	return f
}

// Refusal describes an answer by its code, which decides the class. Most answers have the HTTP status 400.
func Refusal(code, message *string, senderFault bool) *Failure {
	short := strings.TrimSuffix(strings.TrimPrefix(aws.ToString(code), "AWS.SimpleQueueService."), "Exception")
	reason, _, _ := strings.Cut(aws.ToString(message), "\n")
	f := &Failure{Class: classes[short], Code: short}
	has := func(part string) bool { return strings.Contains(strings.ToLower(reason), part) }
	switch {
	case f.Class == BadLogin:
		reason = "" // it may quote the request, with its token
	case f.Class == Other && strings.HasPrefix(strings.ToLower(short), "kms"):
		f.Class = Encryption
	case f.Class == Mismatch && (has("must be shorter than") || has("message too long")):
		f.Class = TooLarge
	case f.Class == Mismatch && has("attribute"):
		f.Class = Invalid
	case f.Class == Other && !senderFault:
		f.Class = Outage
	}
	f.text = text.Clip(cmp.Or(short, "refused"), 80)
	if reason != "" {
		f.text += " (" + text.Clip(strings.TrimSuffix(reason, "."), 400) + ")"
	}
	return f
}

var remedies = map[Class]string{
	NoLogin:    "give the program a role, or set AWS_PROFILE or AWS_ACCESS_KEY_ID",
	BadLogin:   "check the AWS credentials, the region and the clock",
	Encryption: "check that its KMS key is enabled, and grant kms:Decrypt and kms:GenerateDataKey on it",
	Throttled:  "if this lasts, raise the quota, or turn on high throughput for FIFO",
	Missing:    "create it, or check the account, the region, the rights, and whether it is FIFO",
	Unheard:    "subscribe a queue to it",
	TooLarge:   "its MaximumMessageSize is the limit: raise that, or send the payload by reference",
	Oversized:  "send the payload by reference",
	Mismatch:   "check the account, the region and the name",
}

// Explain returns the failure with its remedy. Right is the IAM action of the request. If AWS has refused
// cached credentials, the next request gets new ones.
func (f *Failure) Explain(right string, credentials aws.CredentialsProvider) error {
	if cache, ok := credentials.(*aws.CredentialsCache); ok && f.Class == BadLogin {
		cache.Invalidate()
	}
	switch remedy := remedies[f.Class]; {
	case f.Class == Denied:
		return fmt.Errorf("%w: grant %s", f, right)
	case remedy != "":
		return fmt.Errorf("%w: %s", f, remedy)
	}
	return f
}
