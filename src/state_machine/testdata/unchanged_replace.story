# Registering an unchanged periodic job again changes nothing: neither its due run, nor its retry, nor its interval.
at 1000 online w1 trade 4 -> session 1.0
at 1000 submit hourly trade every=3600000 first=2000 retries=1 secret=a trace=1 caller=ann -> accepted 2.0
at 2000 tick -> ok, ready trade
at 2100 submit hourly trade every=3600000 first=2000 retries=1 secret=a trace=2 caller=bob replace + dispatch w1 1 -> unchanged 2.0 rev 1, push 4.0 of 2.0/0 due 2000
at 2200 complete 4.0 exception -> accepted
at 2300 submit hourly trade every=3600000 retries=1 secret=a replace -> unchanged 2.0 rev 1
show job 2.0
    | hourly rev 1 lives
    | settled 2000 live 1 next 3602000 every 3600s remaining None
    | 2.0/0 due 2000 rev 1 waiting until 32200 executions 1 retries 1 reclaims 0
show audit
# Another secret is a change. It is recorded like an update.
at 2400 submit hourly trade every=3600000 retries=1 secret=b caller=bob replace -> replaced 2.0 rev 2
show joblog 2.0
    | 7.0 updated to rev 2: replaced by a submit
show audit
    | 0 at 2400 bob from 10.0.0.9: job submit 2.0 signed "" why "": Job(AuditedJob { id: 2.0, node_group: trade, task_id: hourly }, Replaced(2))
# Omitting a first time that is still ahead starts the job now.
at 3000 submit later trade every=1000 first=90000 -> accepted 8.0
at 3000 submit later trade every=1000 replace -> replaced 8.0 rev 2
# A one-shot job is always replaced, and so is a job that is being cancelled.
at 4000 submit once trade at=9000 + submit once trade at=9000 replace -> accepted 10.0, replaced 10.0 rev 2, 10.0/0 skipped Superseded 1 to 9000
at 4000 tick + dispatch w1 4 + cancel trade/later -> ok, push 11.0 of 8.0/0 due 3000, CANCEL_REQUESTED 8.0, ready trade, terminate 11.0 on 1.0
at 4000 submit later trade every=1000 replace -> replaced 8.0 rev 3
