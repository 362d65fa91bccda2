apiVersion: v2
name: raftsman
description: A Raft-replicated job scheduler and queue that needs no external database
type: application
version: 0.3.0
appVersion: "0.3.0"
kubeVersion: ">=1.27.0-0"
home: https://github.com/UNSET_OWNER/raftsman
sources: ["https://github.com/UNSET_OWNER/raftsman"]
annotations: {licenses: Apache-2.0}
keywords: [scheduler, queue, cron, raft]
