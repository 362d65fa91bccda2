// What the TaskTrackers of one process have in common.

package raftsman

import (
	"encoding/binary"
	"strconv"
	"sync"
)

// processNumber tells the cluster which TaskTrackers crash together, so that a quarantine covers all of them.
var processNumber = sync.OnceValue(func() string {
	return strconv.FormatUint(binary.BigEndian.Uint64(randomBytes(8))>>1|1, 10)
})

// handledKind is a kind for which a TaskTracker of a node group has a function.
type handledKind struct{ nodeGroup, kind string }

// handledKinds is the set of all those in this process.
var handledKinds sync.Map

// warnOfUnservedKinds names the functions whose definitions send their jobs to a node group in which this process does not run them.
func (t *TaskTracker) warnOfUnservedKinds() {
	for _, kind := range sortedKeys(t.definedGroups) {
		nodeGroup := t.definedGroups[kind]
		if _, isServed := handledKinds.Load(handledKind{nodeGroup, kind}); !isServed && nodeGroup != t.NodeGroup {
			t.logger().Warn("this process has a function for a kind, but does not serve the node group of its definition; "+
				"add the function to a TaskTracker of that node group", "kind", kind, "node_group", nodeGroup, "serves", t.NodeGroup)
		}
	}
}
