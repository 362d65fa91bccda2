# A retried run leaves the dead queue. Only the retry of a named run repeats it.
at 1000 online w1 trade 4 -> session 1.0
at 1000 submit a trade , b trade , c trade , d trade + dispatch w1 4 -> accepted 2.0, accepted 2.1, accepted 2.2, accepted 2.3, push 2.4 of 2.0/0 due 1000, push 2.5 of 2.1/0 due 1000, push 2.6 of 2.2/0 due 1000, push 2.7 of 2.3/0 due 1000, ready trade
at 1100 complete 2.4 exception , 2.5 exception , 2.6 exception , 2.7 exception -> accepted, accepted, accepted, accepted, 2.0/0 dead, 2.1/0 dead, 2.2/0 dead, 2.3/0 dead
show queue dead
    | [2.3/0, 2.2/0, 2.1/0, 2.0/0]
at 1200 retry 2.0/0 bulk + dispatch w1 1 -> retried as 2.0/1, push 4.1 of 2.0/1 due 1200 planned 1000, ready trade
at 1300 complete 4.1 success -> accepted, 2.0/1 succeeded
at 1400 retry 2.0/0 bulk -> refused: run 2.0/0 was already retried
at 1400 retry 2.0 -> refused: run 2.0/0 was already retried
at 1400 dismiss 2.0/0 -> refused: run 2.0/0 was already retried
at 1400 retry 2.0/0 + cancel 2.0 -> retried as 2.0/2, CANCELLED 2.0, ready trade, 2.0/2 cancelled
show job 2.0
    | a rev 1 has ended
    | 2.0/0 due 1000 rev 1 dead at 1100 executions 1 retries 0 reclaims 0 [2.4 EXECUTE_EXCEPTION] {retried_by: Some(2)}
    | 2.0/1 due 1200 rev 1 succeeded at 1300 executions 1 retries 0 reclaims 0 [4.1 EXECUTE_SUCCESS] {planned: Some(Timestamp(1000)), first_number: Some(0)} by hand
    | 2.0/2 due 1400 rev 1 cancelled at 1400 error "cancelled" {planned: Some(Timestamp(1000)), first_number: Some(0)} by hand
# A dismissed run leaves it too, and stays in the history.
at 1500 dismiss trade/b by=ann why=obsolete -> DISMISSED 2.1/0
at 1500 dismiss 2.1/0 -> refused: run 2.1/0 was already dismissed
at 1500 retry 2.1/0 bulk -> refused: run 2.1/0 was already dismissed
at 1500 dismiss 2.0/1 -> refused: run 2.0/1 is not dead
at 1500 dismiss 2.0/9 -> refused: run 2.0/9 is unknown or expired
show log 2.1/0
    | 10.0 dismissed: obsolete
show audit
    | 0 at 1500 ann from 10.0.0.9: job dismiss 2.1/0 signed "" why "obsolete": Job(AuditedJob { id: 2.1, node_group: trade, task_id: b }, Dismissed(2.1/0))
# A retry that ends without having started puts the run back.
at 1600 retry 2.2/0 bulk -> retried as 2.2/1, ready trade
show queue dead
    | [2.3/0]
at 1600 cancel 2.2 -> CANCELLED 2.2, 2.2/1 cancelled
show queue dead
    | [2.3/0, 2.2/0]
at 1600 retry 2.2/0 bulk -> retried as 2.2/2, ready trade
# The trigger of a dead one-shot job counts as its retry.
at 1700 trigger 2.3 -> TRIGGERED 2.3/1, ready trade
show queue dead
    | []
show queue finished
    | [2.2/1, 2.0/2, 2.0/1, 2.3/0, 2.2/0, 2.1/0, 2.0/0]
