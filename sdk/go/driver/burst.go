package main

import (
	"context"
	"strconv"
	"sync"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

// observedContext reports when a call starts to wait. That gives blocking calls an order.
type observedContext struct {
	context.Context
	onWait func()
}

func (c observedContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

func (d *driver) submitBurst(ctx context.Context, line command) object {
	client := d.client
	if line.Close {
		client = raftsman.New("")
	}
	errs := make(chan error, line.Count)
	for index := 0; index < line.Count; index++ {
		request, waiting := burstRequest(line, index), make(chan struct{})
		observed := observedContext{ctx, sync.OnceFunc(func() { close(waiting) })}
		go func() {
			_, err := client.SubmitRequest(observed, request)
			observed.onWait()
			errs <- err
		}()
		<-waiting
	}
	d.emit(object{"event": "burst_started"})
	if line.Close {
		client.Close()
	}
	response, succeeded := object{}, 0
	for index := 0; index < line.Count; index++ {
		if err := <-errs; err == nil {
			succeeded++
		} else if response["error"] == nil {
			response["error"] = describe(err)
		}
	}
	response["succeeded"] = succeeded
	return response
}

func burstRequest(line command, index int) raftsman.Request {
	request, suffix, key := line.Job.request(), strconv.Itoa(index), strconv.Itoa(index%max(line.Keys, 1))
	request.Params = map[string]string{"index": suffix}
	switch line.Order {
	case "gate":
		request.Gate, request.GateKey = &raftsman.Gate{Name: "ordered", Limits: &raftsman.GateLimits{Ordered: true}}, key
	case "debounce":
		request.Debounce, suffix = &raftsman.Debounce{Delay: time.Hour}, key
	}
	request.TaskID += "-" + suffix
	return request
}
