package raftsman

import (
	"context"
	"errors"
	"fmt"
)

// Schedule is a periodic job that is declared in code. [Definition.Schedule] creates one.
type Schedule struct {
	Name    string  // The stable name, which becomes the job's task id.
	Request Request // The job, which must have Cron or Repeat.
}

// RegisterSchedules creates or replaces periodic jobs. An identical job is left unchanged and a suspended one stays suspended, so
// several processes may call it at every start. It retries until ctx ends, and returns the errors of all rejected schedules.
// [TaskTracker.Run] calls it for [TaskTracker.Schedules].
func (c *Client) RegisterSchedules(ctx context.Context, schedules ...Schedule) error {
	if err := validateSchedules(schedules); err != nil {
		return err
	}
	var failures []error
	for _, schedule := range schedules {
		request := schedule.Request
		request.TaskID, request.OnConflict, request.IdempotencyKey = schedule.Name, ConflictReplace, ""
		for {
			_, err := c.SubmitRequest(WithTrace(ctx, TraceContext{}), request)
			if errors.Is(err, ErrUnavailable) {
				if sleep(ctx, retryDelay) {
					continue
				}
				err = errors.Join(err, ctx.Err())
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("cannot register the schedule %q: %w", schedule.Name, err))
			}
			break
		}
	}
	return errors.Join(failures...)
}

func validateSchedules(schedules []Schedule) error {
	names := map[string]bool{}
	for _, schedule := range schedules {
		switch {
		case schedule.Name == "":
			return invalid("task_id", "a schedule of the kind %q has no name; give it a stable one", schedule.Request.Kind)
		case names[schedule.Name]:
			return invalid("task_id", "two schedules have the name %q; rename one of them", schedule.Name)
		case schedule.Request.Cron == nil && schedule.Request.Repeat == nil:
			return invalid("cron", "the schedule %q is not periodic; set Options.Cron or Options.Repeat", schedule.Name)
		}
		names[schedule.Name] = true
	}
	return nil
}
