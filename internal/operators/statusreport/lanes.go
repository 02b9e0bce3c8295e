package statusreport

import "fmt"

// LaneAdvice says how to get more lanes if more relays run than there are lanes. Otherwise it returns "".
func LaneAdvice(relays, lanes int, c Consumer) string {
	if relays <= lanes {
		return ""
	}
	who, where := "relays", "its producers and relays"
	if c.Exists() {
		who, where = "instances", "the outbox of consumer.New"
	}
	return fmt.Sprintf("%d %s run, but the number of lanes is %d, so the rest stay idle; run fewer, or for more lanes move the outbox with "+
		"outbox move --to DSN --to-prefix NAME --to-lanes N, and give that prefix and number to %s; see docs/switch/lanes.md", relays, who, lanes, where)
}
