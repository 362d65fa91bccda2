// Recognizes JobTrackers that are too old for a TaskTracker of this SDK, which happens if workers are upgraded first.

package raftsman

import (
	"fmt"
	"slices"
	"strings"
)

// leaderLevelMin is the feature level that the leader's release must support.
const leaderLevelMin = 21

const (
	upgradeAdvice = "upgrade the JobTrackers first"
	oldLeader     = "the leader is older than this SDK, so this worker takes no jobs; " + upgradeAdvice
)

var trackerPaths = []string{"/v1/poll", "/v1/report", "/v1/complete", "/v1/return"}

// noteOldJobTracker marks the rejection of an unknown field that the TaskTracker itself has written. Another
// JobTracker, or the same one after its upgrade, accepts it. Released servers have no code for this, so only the description shows it.
func (e *Error) noteOldJobTracker(path string, violations []violation) {
	for _, each := range violations {
		if strings.HasPrefix(each.Description, "is unknown") && slices.Contains(trackerPaths, path) {
			e.Message = fmt.Sprintf("a JobTracker is older than this SDK, and does not know the field %s of %s", each.Field, path)
			e.isFromOldJobTracker = true
		}
	}
}

// noteLeaderLevel applies the level in the response to a poll.
func (s *session) noteLeaderLevel(level int) {
	isOld := level < leaderLevelMin
	if wasOld := s.hasOldLeader.Swap(isOld); isOld && !wasOld {
		s.logger.Error(oldLeader, "leader_level", level, "required_level", leaderLevelMin)
	}
}
