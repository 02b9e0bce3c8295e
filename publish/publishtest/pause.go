package publishtest

import (
	"time"

	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

// pauseScenarios cover temporary refusals that are not the message's fault.
var pauseScenarios = []Scenario{
	{
		Name:    "Pause/LateRefusalIsNoAcceptance",
		Promise: "when acceptances and refusals interleave, every message reported as accepted has arrived",
		Needs:   []Need{Selective},
		run:     lateRefusal,
	},
	{
		Name:    "Pause/FullTarget",
		Promise: "a full destination costs no attempt, and takes the messages when it has room again",
		Needs:   []Need{Fillable},
		run:     fullTarget,
	},
	{
		Name:    "Pause/TargetMissingForSeconds",
		Promise: "a destination that is missing for seconds costs no attempt, and gets the message once it exists",
		Needs:   []Need{Creatable},
		run:     targetMissingForSeconds,
	},
	{
		Name:    "Pause/ExpiredCredential",
		Promise: "an expired credential costs no attempt, and the same publisher goes on with the renewed one",
		Needs:   []Need{Renewable},
		run:     expiredCredential,
	},
}

func lateRefusal(t *trial) {
	topic, err := t.target.Partial(t.Ctx)
	t.Must(err, "make a destination that refuses some messages")
	ms := t.messages(topic, 1000)
	accepted := acceptedOf(ms, t.undisturbed(t.publisher(), ms...))
	t.awaitAll(topic, accepted...)
	if len(accepted) == 0 || len(accepted) == len(ms) {
		t.Errorf("%d of %d messages were accepted: Target.Partial must accept some and refuse others", len(accepted), len(ms))
	}
}

func fullTarget(t *trial) {
	p := t.publisher()
	topic, relieve, err := t.target.Full(t.Ctx)
	t.Must(err, "make a destination that gets full")
	ms := t.messages(topic, 200)
	sent := 0
	for ; err == nil && sent < len(ms); sent++ {
		err = t.undisturbed(p, ms[sent])[0]
	}
	t.Must(relieve(t.outlasting()), "lift the limit")
	t.mustWait(err, "the destination is full")
	t.deliver(p, ms[sent-1:]...)
	t.awaitAll(topic, ms...)
}

func targetMissingForSeconds(t *trial) {
	topic, create, err := t.target.Later(t.Ctx)
	t.Must(err, "name a destination")
	p, m := t.publisher(), t.Message(topic, "key")
	for began, first := time.Now(), true; first || time.Since(began) < 2*time.Second; first = false {
		err := t.undisturbed(p, m)[0]
		if !first && relay.IsPermanent(err) && time.Since(began) >= 3*time.Second {
			break // the call was so slow that the three seconds of Target.Later have passed
		}
		t.mustWait(err, "the destination is missing")
		time.Sleep(rig.RetryEvery)
	}
	t.Must(create(t.Ctx), "create the destination")
	t.deliver(p, m)
	t.awaitAll(topic, m)
}

func expiredCredential(t *trial) {
	topic := t.Topic()
	p, expire, renew, err := t.target.Expiring(t.Ctx)
	t.Must(err, "make a publisher whose credential expires")
	t.CloseLater(p)
	ms := t.messages(topic, 2)
	t.accept(p, ms[0])
	t.Must(expire(t.Ctx), "expire the credential")
	// A broker may just close the connection, which leaves the first outcome unknown.
	if err := t.publish(p, ms[1])[0]; relay.IsPermanent(err) {
		t.mustWait(err, "the credential has expired")
	}
	t.mustWait(t.publish(p, ms[1])[0], "the credential has expired")
	t.Must(renew(t.Ctx), "renew the credential")
	t.deliver(p, ms[1])
	t.awaitAll(topic, ms...)
}

// mustWait fails and ends the scenario unless err is one that makes a relay wait without counting an attempt.
func (t *trial) mustWait(err error, cause string) {
	switch {
	case err == nil:
		t.Fatalf("%s, and the message was accepted", cause)
	case relay.IsPermanent(err):
		t.Fatalf("%s, and the message was refused for good: %v", cause, err)
	case !relay.IsUnavailable(err):
		t.Fatalf("%s, and that costs the message an attempt: %v", cause, err)
	}
}
