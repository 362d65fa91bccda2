apiVersion: v2
name: raftsman
description: A Raft-replicated job scheduler and queue that needs no external database
type: application
version: 0.1.3
appVersion: "0.1.3"
kubeVersion: ">=1.27.0-0"
keywords: [scheduler, queue, cron, raft]
