// A TaskTracker's schedules: it registers them, and then keeps declaring them so that the cluster can prune the others of their set.

package raftsman

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// declareDelayMax limits the backoff until the cluster has specified how often to declare.
const declareDelayMax = 30 * time.Second

func (s *session) maintainSchedules() {
	t := s.tracker
	client := cmp.Or(t.ScheduleClient, t.Client)
	r := &registrar{client: client, logger: s.logger, nodeGroup: t.NodeGroup, isTemporary: func(err error) bool {
		// A missing role is a mistake in the deployment, which waiting would hide.
		return isOutage(err) || client.check() == nil && client.mayBeRotation(err) && !hasReason(err, "PERMISSION_DENIED")
	}}
	registered, err := r.registerAll(s.foreground, t.Schedules)
	if t.ScheduleSet != "" && err == nil {
		err = client.check()
	}
	if err != nil && s.foreground.Err() == nil {
		s.drain(t.DrainTimeout, err)
	} else if err == nil && t.ScheduleSet != "" {
		s.keepDeclaring(r, registered)
	}
}

// keepDeclaring never stops the TaskTracker, because its jobs do not depend on pruning.
func (s *session) keepDeclaring(r *registrar, schedules map[taskKey]Schedule) {
	set, tasks := s.tracker.ScheduleSet, []taskKey{}
	for task := range schedules {
		tasks = append(tasks, task)
	}
	request := post(apiPath("job-sets", set, "declare"), object{"tasks": tasks}.set("prune_after", s.tracker.PruneAfter), "renew_after")
	var warnings throttledLog
	for delay, interval := time.Duration(0), declareDelayMax; sleep(s.foreground, delay); {
		var response struct {
			Pruned, Missing []taskKey
			RenewAfter      duration `json:"renew_after"`
		}
		err := r.client.request(s.foreground, request, &response)
		if err == nil {
			interval = max(time.Duration(response.RenewAfter), backoffMin)
			for _, task := range response.Pruned {
				s.logger.Info("schedule pruned because no process declares it", "schedule", task.TaskID, "node_group", task.NodeGroup)
			}
			delay, err = interval, r.restore(s.foreground, schedules, response.Missing)
		} else {
			delay = min(max(2*delay, backoffMin), interval)
		}
		if err != nil && s.foreground.Err() == nil {
			warnings.warn(s.logger.With("schedule_set", set), "cannot declare the schedules; retrying", err)
		}
	}
}

// restore registers pruned schedules once, within a time limit that keeps the declarations going. The next one lists any that failed.
func (r *registrar) restore(ctx context.Context, schedules map[taskKey]Schedule, missing []taskKey) (failures error) {
	ctx, cancel := context.WithTimeout(ctx, defaultRequestTimeout)
	defer cancel()
	for _, task := range missing {
		if schedule, ok := schedules[task]; ok {
			if _, err := r.register(ctx, schedule); err != nil {
				failures = errors.Join(failures, schedule.describeFailure(err))
			} else {
				r.logger.Info("pruned schedule registered again", "schedule", task.TaskID, "node_group", task.NodeGroup)
			}
		}
	}
	return failures
}
