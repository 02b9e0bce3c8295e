package sourcetest

var faultChecks = []check{
	{
		name:    "Network/CutIsRepaired",
		promise: "when connections are reset, with or without messages in Store, everything arrives without a gap",
		run:     cutIsRepaired,
	},
	{
		name:    "Network/HalfOpenIsNoticed",
		promise: "when the broker's end of a connection vanishes without closing, the source notices and leaves no gap",
		run:     halfOpenIsNoticed,
	},
	{
		name:    "Outage/Restart",
		promise: "when the broker is killed and started while messages are in Store, everything arrives without a gap",
		kills:   true,
		run:     restart,
	},
	{
		name:    "Outage/DownAtTheStart",
		promise: "while the broker is down, Receive returns an error and does not call Waiting; later it works",
		kills:   true,
		run:     downAtTheStart,
	},
}

func cutIsRepaired(t *trial) {
	x := t.proxy()
	in := t.start(x, nil)
	release := t.hold(in)
	x.Cut()
	t.produce(1)
	t.watch()
	release()
	t.awaitAll("after a cut during Store")
	for n := range 3 {
		x.CutAt(n+1, n%2 == 0)
		t.produce(5)
		t.awaitAll("after a cut")
	}
}

func halfOpenIsNoticed(t *trial) {
	x := t.proxy()
	t.start(x, nil)
	t.produce(2)
	t.awaitAll("before the fault")
	x.Orphan()
	t.produce(3)
	t.awaitAll("while the old connections lead nowhere")
}

func restart(t *trial) {
	release := t.hold(t.start(nil, nil))
	t.join()
	t.Kill()()
	t.produce(2)
	t.watch()
	release()
	t.produce(2)
	t.awaitAll("after the restart")
}

func downAtTheStart(t *trial) {
	t.produce(2)
	start := t.Kill()
	in := t.start(nil, nil)
	t.await("Receive to return while the broker is down", func() bool { return in.now().returns > 0 })
	if in.now().reports > 0 {
		t.Errorf("Waiting, which says that the source works, was called while the broker was down")
	}
	start()
	t.awaitAll("when the broker is up")
}
