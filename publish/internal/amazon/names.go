// Package amazon holds what the packages for Amazon SQS and SNS share: names, the form of a message, the classes
// of errors, and the publisher's loop.
package amazon

import (
	"errors"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// FIFO ends the name of every queue and topic that keeps order, and of no other.
const FIFO = ".fifo"

// IsFIFO reports whether a queue or topic keeps order.
func IsFIFO(name string) bool { return strings.HasSuffix(name, FIFO) }

// Name returns the name of a queue or topic. Each character that AWS forbids becomes a hyphen.
// The result ends in [FIFO] if wanted does, or if standard is false.
func Name(wanted string, standard bool) string {
	base, fifo := strings.CutSuffix(wanted, FIFO)
	base = strings.Map(func(r rune) rune {
		if isWord(r) {
			return r
		}
		return '-'
	}, base)
	if base != "" && (fifo || !standard) {
		return base + FIFO
	}
	return base
}

func isWord(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '_' || r == '-'
}

var accountID = regexp.MustCompile(`^\d{12}$`)

// Check returns an error unless the region and the account are usable.
func Check(cfg *aws.Config, account string) error {
	switch {
	case cfg.Region == "" || strings.ContainsFunc(cfg.Region, func(r rune) bool { return !isWord(r) }):
		return errors.New("the region is missing or invalid: name one, such as eu-west-1")
	case !accountID.MatchString(account):
		return errors.New("the account is missing or invalid: set the field Account to its 12 digits")
	}
	return nil
}
