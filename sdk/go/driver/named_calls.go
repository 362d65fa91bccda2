package main

import (
	"context"
	"fmt"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

// callByName runs the command `call`.
func (d *driver) callByName(ctx context.Context, line command) (object, error) {
	group, schedules, job := d.client.Group(line.NodeGroup), d.client.Schedules(line.NodeGroup), d.client.Job(line.JobID)
	switch line.Name {
	case "groups":
		groups, err := d.client.Groups(ctx)
		return object{"groups": describeAll(groups, func(g raftsman.GroupInfo) object {
			return object{"name": g.Name, "paused": g.Paused != nil, "workers": g.Workers, "ready": g.Counts.Ready}
		})}, err
	case "group.counts":
		c, err := group.Counts(ctx)
		return object{"waiting": c.Waiting, "ready": c.Ready, "executing": c.Executing, "suspended": c.Suspended, "succeeded": c.Succeeded,
			"failed": c.Failed, "dead": c.Dead, "cancelled": c.Cancelled}, err
	case "group.workers":
		workers, err := group.Workers(ctx)
		return object{"workers": describeAll(workers, func(w raftsman.WorkerInfo) object {
			return object{"identity": w.Identity, "slots": w.Slots, "executing": w.Executing}
		})}, err
	case "group.pause":
		return field("changed")(group.Pause(ctx, line.Reason))
	case "group.resume":
		return field("changed")(group.Resume(ctx))
	case "group.cancel_waiting":
		return field("cancelled")(group.CancelWaiting(ctx, line.Reason))
	case "schedules.put":
		handle, created, err := d.client.Schedules(line.Job.NodeGroup).Put(ctx, raftsman.Schedule{Name: line.Job.TaskID, Request: line.Job.request()})
		if err != nil {
			return nil, err
		}
		return object{"job_id": handle.ID, "created": created}, nil
	case "schedules.list":
		stored, err := schedules.List(ctx)
		return object{"schedules": describeAll(stored, describeSchedule)}, err
	case "schedules.delete":
		return field("deleted")(schedules.Delete(ctx, line.TaskID))
	case "schedules.preview":
		cron := raftsman.Cron{Expression: line.Cron, TimeZone: line.TimeZone}
		preview, err := schedules.Preview(ctx, raftsman.PreviewParams{Cron: cron, Count: line.Count, After: time.UnixMilli(line.AfterMs)})
		return object{"times_ms": describeAll(preview.Times, time.Time.UnixMilli), "description": preview.Description}, err
	case "job.info":
		info, err := job.Get(ctx)
		answer := object{"state": info.State, "secret_payload": info.Spec.SecretPayload, "progress": nil}
		if run := info.Run; run != nil && run.Progress != (raftsman.Progress{}) {
			answer["progress"] = object{"done": run.Progress.Done, "total": run.Progress.Total, "message": run.ProgressMessage}
		}
		return answer, err
	case "job.logs":
		page, err := job.LogsAfter(ctx, line.After)
		lines := describeAll(page.Entries, func(entry raftsman.LogEntry) string { return entry.Text })
		return object{"lines": lines, "cursor": page.Cursor, "ended": page.Ended}, err
	case "job.retry":
		return field("outcome")(job.Retry(ctx, raftsman.RetryParams{IncludeFailed: line.IncludeFailed}))
	case "job.dismiss":
		return field("outcome")(job.Dismiss(ctx, ""))
	case "job.delete":
		return field("outcome")(job.Delete(ctx, ""))
	case "gate.reset":
		return field("changed")(d.client.Gates(line.NodeGroup).ResetBreaker(ctx, line.Gate, line.Key))
	case "record":
		return record(ctx, line.Jobs)
	}
	return nil, fmt.Errorf("the call %q is unknown", line.Name)
}

// field returns a function that makes an answer of one value.
func field(name string) func(any, error) (object, error) {
	return func(value any, err error) (object, error) { return object{name: value}, err }
}

func describeAll[T, D any](items []T, describe func(T) D) []D {
	described := []D{}
	for _, item := range items {
		described = append(described, describe(item))
	}
	return described
}

func describeSchedule(schedule raftsman.ScheduleInfo) object {
	job, cron := schedule.Job, raftsman.Cron{}
	if job.Spec.Cron != nil {
		cron = job.Spec.Cron.Cron
	}
	return object{"task_id": job.Spec.TaskID, "kind": job.Spec.Kind, "cron": cron.Expression, "time_zone": cron.TimeZone,
		"every_ms": job.Spec.Interval.Milliseconds(), "suspended": !job.SuspendTime.IsZero(), "next_time_ms": job.NextTime.UnixMilli()}
}

func record(ctx context.Context, jobs []job) (object, error) {
	var recorder raftsman.Recorder
	client, err := raftsman.NewClient(raftsman.Config{Recorder: &recorder})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	rejected := 0
	for _, job := range jobs {
		if _, err := client.SubmitRequest(ctx, job.request()); err != nil {
			rejected++
		}
	}
	return object{"rejected": rejected, "recorded": describeAll(recorder.Jobs(), func(job raftsman.RecordedJob) object {
		return object{"task_id": job.TaskID, "node_group": job.NodeGroup, "kind": job.Kind, "payload_base64": job.Payload}
	})}, nil
}
