# Retries keep the planned time, and those of a job that forbids overlap run one at a time.
at 1000 online w1 trade 4 -> session 1.0
at 1000 submit daily trade every=10000 count=3 + tick + dispatch w1 4 -> accepted 2.0, ok, push 2.1 of 2.0/0 due 1000, ready trade
at 1100 complete 2.1 exception -> accepted, 2.0/0 dead
at 11000 tick + dispatch w1 4 -> ok, push 4.0 of 2.0/1 due 11000, ready trade
at 11100 complete 4.0 exception -> accepted, 2.0/1 dead
at 12000 retry 2.0/0 bulk + retry 2.0/1 bulk + dispatch w1 4 -> retried as 2.0/2, retried as 2.0/3, push 6.2 of 2.0/2 due 12000 planned 1000, ready trade
show job 2.0
    | daily rev 1 lives
    | settled 11000 live 2 next 21000 every 10s remaining Some(1)
    | 2.0/2 due 12000 rev 1 executing 6.2 on w1 1.0 executions 1 retries 0 reclaims 0 by hand
    | 2.0/3 due 12000 rev 1 queued executions 0 retries 0 reclaims 0 by hand
    | 2.0/0 due 1000 rev 1 dead at 1100 executions 1 retries 0 reclaims 0 [2.1 EXECUTE_EXCEPTION] {retried_by: Some(2)}
    | 2.0/1 due 11000 rev 1 dead at 11100 executions 1 retries 0 reclaims 0 [4.0 EXECUTE_EXCEPTION] {retried_by: Some(3)}
at 12100 complete 6.2 exception + dispatch w1 4 -> accepted, push 7.0 of 2.0/3 due 12000 planned 11000, 2.0/2 dead, ready trade
at 12200 complete 7.0 success -> accepted, 2.0/3 succeeded
at 21000 tick + dispatch w1 4 -> ok, push 9.0 of 2.0/4 due 21000, ready trade
at 21100 complete 9.0 exception -> accepted, 2.0/4 dead, 2.0 ends
# The same holds after the schedule has ended, and the retry of a retry keeps the first planned time.
at 22000 retry 2.0/2 bulk + retry 2.0/4 bulk + dispatch w1 4 -> retried as 2.0/5, retried as 2.0/6, push 11.2 of 2.0/5 due 22000 planned 1000, ready trade
at 22100 complete 11.2 success + dispatch w1 4 -> accepted, push 12.0 of 2.0/6 due 22000 planned 21000, 2.0/5 succeeded, ready trade
at 22200 complete 12.0 success -> accepted, 2.0/6 succeeded, 2.0 ends
show queue dead
    | []
# A job that allows overlap runs them together.
at 30000 submit free trade every=1000 count=2 norely + tick + dispatch w1 4 -> accepted 14.0, ok, push 14.1 of 14.0/0 due 30000, ready trade
at 31000 tick + dispatch w1 4 -> ok, push 15.0 of 14.0/1 due 31000, ready trade
at 31100 complete 14.1 exception , 15.0 exception -> accepted, accepted, 14.0/0 dead, 14.0/1 dead, 14.0 ends
at 32000 retry 14.0/0 bulk + retry 14.0/1 bulk + dispatch w1 4 -> retried as 14.0/2, retried as 14.0/3, push 17.2 of 14.0/2 due 32000 planned 30000, push 17.3 of 14.0/3 due 32000 planned 31000, ready trade
