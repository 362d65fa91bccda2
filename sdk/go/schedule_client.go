// Schedules that an application's users create, change and delete while it runs.

package raftsman

import (
	"context"
	"errors"
	"slices"
	"time"
)

// ScheduleInfo is a stored schedule. Its specification omits the payload, which [JobHandle.Get] returns.
type ScheduleInfo struct {
	Job    JobInfo // The periodic job.
	Health string  // Whether it needs attention, such as OK or FAILING.
}

// PreviewParams describe the cron expression of [Schedules.Preview].
type PreviewParams struct {
	Cron  Cron      // The expression and its time zone.
	Count int       // The number of occurrences, at most 1,000. Default: 10.
	After time.Time // Only later occurrences are returned. Default: now.
}

// Preview shows what a cron expression means.
type Preview struct {
	Times       []time.Time // The next occurrences.
	Description string      // The expression in English.
	Warnings    []string    // Likely mistakes.
}

// Schedules manages the schedules of one node group. Declare those that belong to the code in [TaskTracker.Schedules] instead.
type Schedules struct {
	client    *Client
	nodeGroup string
}

// Schedules returns the schedules of a node group. An empty name selects [Config.NodeGroup].
func (c *Client) Schedules(nodeGroup string) Schedules {
	return Schedules{c, c.groupOrDefault(nodeGroup)}
}

// Put creates a schedule or changes the one of that name, without an extra or a lost run. It also reports whether it created one.
// It fails if an active job that is not a schedule has the name.
func (s Schedules) Put(ctx context.Context, schedule Schedule) (job *JobHandle, created bool, err error) {
	if err := validateSchedules([]Schedule{schedule}); err != nil {
		return nil, false, err
	}
	request := schedule.Request
	if request.NodeGroup != "" && request.NodeGroup != s.nodeGroup {
		return nil, false, invalid("node_group", "the schedule %q belongs to the node group %q, not to %q; call Schedules(%[2]q)",
			schedule.Name, request.NodeGroup, s.nodeGroup)
	}
	if err := s.client.check(); err != nil {
		return nil, false, err
	}
	if s.client.transport.recorder == nil {
		// The submit would replace a job of any type.
		if _, err := s.active(ctx, schedule.Name); err != nil {
			return nil, false, err
		}
	}
	request.NodeGroup, request.TaskID, request.OnConflict = s.nodeGroup, schedule.Name, conflictContinue
	job, err = s.client.SubmitRequest(WithTrace(ctx, TraceContext{}), request)
	return job, err == nil && job.Submission.Outcome == "ACCEPTED", err
}

// List returns the active schedules.
func (s Schedules) List(ctx context.Context) ([]ScheduleInfo, error) {
	filter := object{"node_group": s.nodeGroup, "order": "NAME", "page_size": defaultPageSize}
	listed, err := list[ScheduleInfo](s.client, apiPath("schedules"), "schedules", filter).All(ctx)
	// The API also lists on-demand jobs, and cancelled schedules whose last run is still stopping.
	return slices.DeleteFunc(listed, func(each ScheduleInfo) bool { return each.Job.CancelRequested || !each.Job.Spec.hasSchedule() }), err
}

// Delete ends a schedule, and asks a running execution to stop. It returns false if there is no active job of that name, and an error if
// that job is not a schedule.
func (s Schedules) Delete(ctx context.Context, name string) (bool, error) {
	job, err := s.active(ctx, name)
	if job == nil {
		return false, err
	}
	outcome, err := job.Delete(ctx, "")
	if outcome == "EXECUTING" {
		outcome, err = job.Cancel(ctx, "")
	}
	return err == nil && outcome != "NOT_FOUND", err
}

// active returns the active job of that name or nil, and fails if that job is not a schedule.
func (s Schedules) active(ctx context.Context, name string) (*JobHandle, error) {
	var response struct{ Job JobInfo }
	err := s.client.request(ctx, get(apiPath("groups", s.nodeGroup, "tasks", name), "job"), &response)
	switch job := response.Job; {
	case errors.Is(err, ErrNotFound):
		return nil, nil
	case err != nil || !job.EndTime.IsZero() || job.CancelRequested:
		return nil, err
	case !job.Spec.hasSchedule():
		return nil, invalid("task_id", "the job %q is not a schedule; cancel or delete it through Client.Task", name)
	}
	return s.client.Job(response.Job.ID), nil
}

// Preview returns the next occurrences of a cron expression, or the error that a submit would get.
func (s Schedules) Preview(ctx context.Context, params PreviewParams) (Preview, error) {
	var response struct {
		Preview
		Instants []struct{ Time time.Time }
	}
	body := object{"cron": params.Cron}.set("count", params.Count).set("after_time", params.After)
	err := s.client.request(ctx, post(apiPath("crons", "preview"), body, "description"), &response)
	for _, instant := range response.Instants {
		response.Times = append(response.Times, instant.Time)
	}
	return response.Preview, err
}

func (s JobSpec) hasSchedule() bool { return s.Cron != nil || s.Interval != 0 }
