package recipes

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/outbox-suite/outbox/test/internal/awstest"
)

// amazon is the emulator of SQS and SNS. It would keep no data across a kill, so Kill only cuts the connections to it.
type amazon struct {
	*awstest.Server
	site *site
}

// startAmazon starts the emulator, and runs the commands of the tool aws on it.
func startAmazon(s *site, commands []string) amazon {
	a := amazon{awstest.Start(s.t), s}
	s.serveTLS(`s[qn]s\.eu-west-1\.amazonaws\.com`, a.Address)
	s.env["AWS_ENDPOINT_URL_SQS"], s.env["AWS_ENDPOINT_URL_SNS"] = "http://"+a.Address, "http://"+a.Address // for the Go
	for _, line := range commands {
		must(s.t, a.run(line))
	}
	return a
}

// run translates a command of the tool aws.
func (a amazon) run(line string) (err error) {
	s, ctx := a.site, a.site.t.Context()
	var flags flag.FlagSet
	attributes := make(map[string]string)
	flags.Func("attributes", "", func(list string) error {
		for attribute := range strings.SplitSeq(list, ",") {
			name, value, _ := strings.Cut(attribute, "=")
			attributes[name] = value
		}
		return nil
	})
	text := func(name string) *string { return flags.String(name, "", "") }
	switch command := strings.Join(strings.Fields(line)[:3], " "); command {
	case "aws sqs create-queue":
		request := &sqs.CreateQueueInput{QueueName: text("queue-name"), Attributes: attributes}
		s.parse(line, 3, &flags)
		_, err = a.SQS.CreateQueue(ctx, request)
	case "aws sns create-topic":
		request := &sns.CreateTopicInput{Name: text("name"), Attributes: attributes}
		s.parse(line, 3, &flags)
		_, err = a.SNS.CreateTopic(ctx, request)
	case "aws sns subscribe":
		request := &sns.SubscribeInput{TopicArn: text("topic-arn"), Protocol: text("protocol"), Endpoint: text("notification-endpoint"), Attributes: attributes}
		s.parse(line, 3, &flags)
		_, err = a.SNS.Subscribe(ctx, request)
	default:
		s.t.Fatalf("the test cannot translate %s", command)
	}
	return err
}

// limit returns the program with an access key of its own. The test fails if that key asks for what the IAM policy does not allow.
func (a amazon) limit(p program, service, policy string) program {
	t, key := a.site.t, rand.Text()
	var document struct {
		Statement []struct {
			Effect, Resource string
			Action           []string
		}
	}
	must(t, json.Unmarshal([]byte(a.site.local(policy)), &document))
	a.Inject(func(r awstest.Request) string {
		if r.Key != key {
			return ""
		}
		action, resource := service+":"+strings.TrimSuffix(r.Action, "Batch"), awstest.ARN(service, r.Name) // a batch needs the same permission
		for _, s := range document.Statement {
			if covered, _ := path.Match(s.Resource, resource); covered && s.Effect == "Allow" && slices.Contains(s.Action, action) {
				return ""
			}
		}
		t.Errorf("the page's policy does not allow %s on %s", action, resource)
		return "AccessDenied"
	})
	return p.with("AWS_ACCESS_KEY_ID=" + key)
}
