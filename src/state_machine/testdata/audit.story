# Each act that changed something is written down with whoever wanted it.
at 0 tick -> ok
at 0 submit t1 trade every=1000 + submit t2 trade at=5000000 -> accepted 2.0, accepted 2.1
at 0 suspend 2.0 why=load by=ann -> SUSPENDED 2.0, ready trade, 2.0/0 skipped Suspended 1 to 0
at 0 suspend 2.0 why=load by=bob -> ALREADY_SUSPENDED 2.0
at 0 resume trade/t1 by=ann + trigger 2.1 by=ann -> RESUMED 2.0, TRIGGERED 2.1/0, ready trade
at 0 update 2.1 priority=5 why=late by=ann -> UPDATED 2.1 rev 2, ready trade
at 0 cancel 2.1 why=late by=ann + delete 2.1 by=ann -> CANCELLED 2.1, DELETED 2.1, 2.1/0 cancelled, 2.1 ends, more to expire
at 0 pause trade ann disk once=a by=anybody -> switched
at 0 pause trade ann disk once=a by=anybody -> again: switched
at 0 pause trade bob disk by=anybody -> as before
at 0 online w1 trade 4 -> session 11.0
at 0 drain w1 trade ann disk leave by=ann + slots w1 trade 8 by=ann + undrain w1 trade by=ann -> switched, switched, switched, told 11.0, ready trade, told 11.0, ready trade
at 0 token k2 shop by=owner + token k2 by=owner + token k2 by=owner -> switched, switched, as before
at 0 silence backlog_age trade until=5000 by=ann -> ok
at 0 limits events=60000 eventsmax=7 by=ann + limits events=60000 by=ann -> ok, ok
at 0 note n3 by=ann -> ok
at 0 cancel 9.9 by=ann -> NOT_FOUND
at 0 resume trade -> switched, ready trade
show audit
    | 0 at 0 ann from 10.0.0.9: job suspend 2.0 signed "" why "load": Job(AuditedJob { id: 2.0, node_group: trade, task_id: t1 }, Suspended)
    | 1 at 0 ann from 10.0.0.9: job resume 2.0 signed "" why "": Job(AuditedJob { id: 2.0, node_group: trade, task_id: t1 }, Resumed)
    | 2 at 0 ann from 10.0.0.9: job trigger 2.1 signed "" why "": Job(AuditedJob { id: 2.1, node_group: trade, task_id: t2 }, Triggered(2.1/0))
    | 3 at 0 ann from 10.0.0.9: job update 2.1 signed "" why "late": Job(AuditedJob { id: 2.1, node_group: trade, task_id: t2 }, Updated(2))
    | 4 at 0 ann from 10.0.0.9: job cancel 2.1 signed "" why "late": Job(AuditedJob { id: 2.1, node_group: trade, task_id: t2 }, Cancelled)
    | 5 at 0 ann from 10.0.0.9: job delete 2.1 signed "" why "": Job(AuditedJob { id: 2.1, node_group: trade, task_id: t2 }, Deleted)
    | 6 at 0 anybody from 10.0.0.9: group pause trade signed "ann" why "disk": Group(trade, Paused)
    | 7 at 0 ann from 10.0.0.9: tasktracker drain w1 signed "ann" why "disk": TaskTracker(trade, w1, Drained { leave: true })
    | 8 at 0 ann from 10.0.0.9: tasktracker slots w1 signed "" why "": TaskTracker(trade, w1, Slots(Some(8)))
    | 9 at 0 ann from 10.0.0.9: tasktracker undrain w1 signed "" why "": TaskTracker(trade, w1, Undrained)
    | 10 at 0 owner from 10.0.0.9: auth create k2 signed "" why "": Token(k2, Created { name: shop, role: Submitter, scope: Scope { groups: [], kinds: [] }, expires: None })
    | 11 at 0 owner from 10.0.0.9: auth revoke k2 signed "" why "": Token(k2, Revoked { name: shop })
    | 12 at 0 ann from 10.0.0.9: alarm silence backlog_age trade signed "somebody" why "": Alarm(BacklogAge, Some(trade), Some(Timestamp(5000)))
    | 13 at 0 ann from 10.0.0.9: cluster limits  signed "" why "": Limits([AuditedLimitChange { name: "node_events_kept", from: 2592000000, to: 60000 }, AuditedLimitChange { name: "node_events_max", from: 100000, to: 7 }])
    | 14 at 0 ann from 10.0.0.9: cluster limits  signed "" why "": Limits([AuditedLimitChange { name: "node_events_max", from: 7, to: 100000 }])
    | 15 at 0 ann from 10.0.0.9: cluster remove n3 signed "" why "": Note(Note { kind: NodeRemoved, node: "n3", detail: "" })
# They are kept for a time, and up to a number.
at 50000 resume 2.0 by=ann + terminate 2.0/9 by=ann + suspend 2.0 by=ann -> NOT_SUSPENDED 2.0, refused: run 2.0/9 is unknown or expired, SUSPENDED 2.0, ready trade, 2.0/1 skipped Suspended 1 to 1000
at 50000 limits audit=60000 auditmax=4 by=ann -> ok
at 50001 expire -> ok
show audit
    | 14 at 0 ann from 10.0.0.9: cluster limits  signed "" why "": Limits([AuditedLimitChange { name: "node_events_max", from: 7, to: 100000 }])
    | 15 at 0 ann from 10.0.0.9: cluster remove n3 signed "" why "": Note(Note { kind: NodeRemoved, node: "n3", detail: "" })
    | 16 at 50000 ann from 10.0.0.9: job suspend 2.0 signed "" why "": Job(AuditedJob { id: 2.0, node_group: trade, task_id: t1 }, Suspended)
    | 17 at 50000 ann from 10.0.0.9: cluster limits  signed "" why "": Limits([AuditedLimitChange { name: "audit_kept", from: 34560000000, to: 60000 }, AuditedLimitChange { name: "audit_max", from: 1000000, to: 4 }])
at 110000 suspend 2.0 by=ann + expire -> ALREADY_SUSPENDED 2.0, ok
show audit
    | 16 at 50000 ann from 10.0.0.9: job suspend 2.0 signed "" why "": Job(AuditedJob { id: 2.0, node_group: trade, task_id: t1 }, Suspended)
    | 17 at 50000 ann from 10.0.0.9: cluster limits  signed "" why "": Limits([AuditedLimitChange { name: "audit_kept", from: 34560000000, to: 60000 }, AuditedLimitChange { name: "audit_max", from: 1000000, to: 4 }])
at 110001 expire -> ok
show audit
